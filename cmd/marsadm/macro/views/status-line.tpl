# {host}: the status line of a resource
\  %{res} %member-counts{} %diskstate{} %replstate{} %flags{} %role{} %primarynode{} %commstate{}
