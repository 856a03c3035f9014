# {host}: the actual and the designated role, as marsadm state prints them
I am actually %if{%is-primary{}}{primary}{secondary}\
%if{%!={%is-primary{}}{%todo-primary{}}}{ and %if{%get-primary{}}{%get-primary{}}{(none)} should be primary}
