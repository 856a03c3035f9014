# {host}: progress of the initial sync or a resync
\     syncing: %progress{20}{%sync-pos{}}{%sync-pos{}}{%sync-size{}}\
\  %sprintf{%.2f}{%sync-percent{}}\%\
\  %human-pair{%sync-pos{}}{%sync-size{}}\
\  rate: %human-rate{%sync-rate{}}/sec\
\  remaining: %human-seconds{%sync-remain{}} hrs\n\
%sync-line{}
