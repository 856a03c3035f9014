# {host}: progress of fetch and replay
%if{%and{%is-behind-hole{%{host}}}{%not{%work-rest{%{host}}}}}{\
\     out of date: the next writes are in no log (emergency mode): marsadm why %{res}\n\
}{\
\     replaying: %progress{20}\
\  %sprintf{%.2f}{%work-percent{}}\%\
\  %human-pair{%work-pos{}}{%work-size{}}\
\  logs: [%replay-lognr{}\
%if{%!={%fetch-lognr{}}{%replay-lognr{}}}{::%fetch-lognr{}}\
%if{%!={%work-lognr{}}{%fetch-lognr{}}}{..%work-lognr{}}]\n\
%fetch-line{}\
%replay-line{}\
}
