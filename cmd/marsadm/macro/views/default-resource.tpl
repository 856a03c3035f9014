# {host}: status block of a resource, for use in a macro that replaces view-default
%if{%and{%{res}}{%not{%is-guest{%{res}}{%{host}}}}}{\
	%split-brain-warning{}\
	%device-info{}\
	%status-line{}\n\
	%replica-lines{}\
	%if{%volume-lines{}}{%volume-lines{}}{%block-size-line{}}\
	%sync-mode-line{}\
	%resource-hints{}\
	%unless{%or{%sync-reached{}}{%is-primary{}}{%not{%is-attach{}}}{%and{%count-lacking-volumes{}}{%not{%is-sync{}}}}}{%syncinfo{}}\
	%unless{%or{%work-reached{}}{%is-primary{}}{%not{%is-attach{}}}}{%replinfo{}}\
	%resource-errors{}\
}
