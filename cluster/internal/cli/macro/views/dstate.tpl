# {host}: = diskstate
%diskstate{}
