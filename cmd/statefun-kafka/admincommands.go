package main

// exitCodeHelp is a part of the help of all these commands.
const exitCodeHelp = `

Exit codes: 0 success; 1 failure; 2 wrong usage, or an impossible change; 3 no answer, or not now: try again; 4 not allowed; 5 does not
exist; 6 conflict, such as a running call or a state that has changed; 7 incomplete: some changes failed, or a worker did not answer;
8 unknown whether the change was made.`
