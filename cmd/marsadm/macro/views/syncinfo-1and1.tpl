# {host}: progress of the initial sync or a resync, compact layout
%syncinfo{}
