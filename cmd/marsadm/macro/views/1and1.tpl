# {host}: one line for each resource
\  %{res} %diskstate-1and1{} %replstate-1and1{} %flags-1and1{} %role-1and1{} %primarynode-1and1{}\n\
%unless{%or{%sync-reached{}}{%is-primary{}}{%not{%is-attach{}}}}{%syncinfo-1and1{}}\
%unless{%or{%work-reached{}}{%is-primary{}}{%not{%is-attach{}}}}{%replinfo-1and1{}}\
%resource-errors-1and1{}
