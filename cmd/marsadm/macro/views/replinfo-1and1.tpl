# {host}: progress of fetch and replay, compact layout
%if{%and{%is-behind-hole{%{host}}}{%not{%work-rest{%{host}}}}}{\
\     out of date: the next writes are in no log (emergency mode): marsadm why %{res}\n\
}{\
\     replaying: %progress{20}\
\  %sprintf{%.2f}{%work-percent{}}\%\
\  %human-pair{%work-pos{}}{%work-size{}}\
\  logs: [%replay-lognr{}..%fetch-lognr{}]\n\
%fetch-line-1and1{}\
%replay-line-1and1{}\
}
