# {host}: what the host is and should be, as marsadm state says
I am actually %if{%is-primary{}}{primary}{secondary}\
%if{%!={%is-primary{}}{%todo-primary{}}}{ and %if{%get-primary{}}{%get-primary{}}{(none)} should be primary}
