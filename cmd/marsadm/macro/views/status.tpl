# {host}: = status-line
%status-line{}
