// The first process of a task with `init: true`, which also starts the program of a task with variables from Secrets.
//
//	init [-x] [-e FILE] [-a FILE] -- PROGRAM [ARGUMENT...]
//
// It starts the program, forwards all signals to it, reaps orphaned zombies, and ends with the program's exit code. With -x it becomes the program
// instead. The file of -e has further variables for the program, NAME=value, each followed by a zero byte. That of -a has texts in the same
// form, which replace as many arguments at the end.
//
// With -s it runs the probes of a task: it runs the program once for each byte that it reads, and writes the exit code as one byte to its standard
// error output. To put a process into a container costs twenty times as much as to start one there. It reaps what the program leaves,
// since the first process of most tasks would not.
//
// With -w it does not start the program. The node does that in another process when a client attaches, and reports to this one by REPORT: first
// with a negative number, and at last with the exit code, with which this one ends. Other signals go to all processes of the task.
//
// With -r it runs that program among the processes of another task. It kills and reaps what the program leaves, so that they inherit nothing.
//
// It needs no library: a task needs two pages of memory for it, and the binary 1 KB.
#include <asm/errno.h>
#include <asm/unistd.h>

#define SIG_SETMASK 2
#define SIG_DFL 0
#define SIG_IGN 1
#define SI_KERNEL 0x80
#define SIGHUP 1
#define SIGKILL 9
#define SIGALRM 14
#define SIGCHLD 17
#define REPORT 64 // the last real-time signal, with its number in si_errno
#define ATTACH_SECONDS 60
#define WNOHANG 1
#define PR_SET_CHILD_SUBREAPER 36
#define O_CLOEXEC 02000000
#define SEEK_END 2
#define PROT_READ_WRITE 3
#define MAP_PRIVATE 2

// The kernel puts the number of arguments, the arguments and the variables on the stack.
#if defined(__x86_64__)
__asm__(".global _start\n_start:\n\tmov %rsp, %rdi\n\tand $-16, %rsp\n\tcall begin\n");

static long ask(long number, long a, long b, long c, long d, long e, long f)
{
	long answer;
	register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
	__asm__ volatile("syscall" : "=a"(answer) : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
	return answer;
}
#elif defined(__aarch64__)
__asm__(".global _start\n_start:\n\tmov x0, sp\n\tbl begin\n");

static long ask(long number, long a, long b, long c, long d, long e, long f)
{
	register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b, x2 __asm__("x2") = c, x3 __asm__("x3") = d,
		      x4 __asm__("x4") = e, x5 __asm__("x5") = f;
	__asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
	return x0;
}
#else
#error "say here how a program begins on this machine, and how it calls the kernel"
#endif

#define call(number, a, b, c, d) ask(number, (long)(a), (long)(b), (long)(c), (long)(d), 0, 0)

static long length(const char *text)
{
	long n = 0;
	while (text[n])
		n++;
	return n;
}

static void say(const char *text) { call(__NR_write, 2, text, length(text), 0); }

// fail exits like a shell that cannot run a program.
static void fail(const char *what, long error)
{
	say("warren: cannot run ");
	say(what);
	say(error == -ENOENT	? ": no such file or directory\n"
	    : error == -EACCES	? ": permission denied\n"
	    : error == -ENOEXEC ? ": exec format error\n"
	    : error == -E2BIG	? ": arguments and variables are too long\n"
	    : error == -EAGAIN	? ": too many processes\n"
				: ": the system refuses it\n");
	for (;;)
		call(__NR_exit_group, error == -ENOENT ? 127 : 126, 0, 0, 0);
}

// run becomes the program. It searches PATH if the name has no slash.
static void run(char **args, char **env)
{
	char *name = args[0], *dirs = 0, full[4096];
	long size = length(name), error = -ENOENT;
	for (char *c = name; *c; c++)
		if (*c == '/')
			fail(name, call(__NR_execve, name, args, env, 0));
	for (char **e = env; *e; e++)
		if ((*e)[0] == 'P' && (*e)[1] == 'A' && (*e)[2] == 'T' && (*e)[3] == 'H' && (*e)[4] == '=')
			dirs = *e + 5;
	while (dirs && *dirs) {
		long n = 0;
		for (; *dirs && *dirs != ':'; dirs++)
			if (n + size + 2 < (long)sizeof full)
				full[n++] = *dirs;
		if (*dirs)
			dirs++;
		if (n + size + 2 >= (long)sizeof full)
			continue;
		full[n++] = '/';
		for (long i = 0; i <= size; i++)
			full[n + i] = name[i];
		long e = call(__NR_execve, full, args, env, 0);
		if (e != -ENOENT && e != -ENOTDIR)
			error = e;
	}
	fail(name, error);
}

// stay runs the program beside this process.
static void stay(char **args, char **env)
{
	unsigned long all = ~0UL, before;
	call(__NR_rt_sigprocmask, SIG_SETMASK, &all, &before, sizeof all); // a blocked signal waits until it is read below
	call(__NR_prctl, PR_SET_CHILD_SUBREAPER, 1, 0, 0); // in a shared PID namespace, orphans would go to its owner
	long signals = call(__NR_signalfd4, -1, &all, sizeof all, O_CLOEXEC);
	long program = signals < 0 ? signals : call(__NR_clone, SIGCHLD, 0, 0, 0);
	if (program < 0)
		fail(args[0], program);
	if (program == 0) {
		call(__NR_setpgid, 0, 0, 0, 0); // or a signal that the program sends to its own group would come back to it from here
		call(__NR_rt_sigprocmask, SIG_SETMASK, &before, 0, sizeof all);
		run(args, env);
	}
	for (;;) {
		unsigned int signal[32]; // signalfd_siginfo has 128 bytes and begins with the number
		if (call(__NR_read, signals, signal, sizeof signal, 0) == sizeof signal && signal[0] != SIGCHLD)
			call(__NR_kill, program, signal[0], 0, 0);
		int status, code = -1;
		for (long pid; (pid = call(__NR_wait4, -1, &status, WNOHANG, 0)) > 0;)
			if (pid == program)
				code = status & 0x7f ? 128 + (status & 0x7f) : status >> 8 & 0xff;
		if (code >= 0)
			call(__NR_exit_group, code, 0, 0, 0);
	}
}

// first_child returns a child of this process, or 0.
static long first_child(void)
{
	char list[16];
	long file = call(__NR_openat, -100, "/proc/thread-self/children", 0, 0), pid = 0;
	long size = call(__NR_read, file, list, sizeof list, 0);
	call(__NR_close, file, 0, 0, 0);
	for (long i = 0; i < size && list[i] != ' '; i++)
		pid = 10 * pid + list[i] - '0';
	return pid;
}

// reap runs the program in the group of this process, which has the terminal, and outlives all its descendants.
static void reap(char **args, char **env)
{
	unsigned long all = ~0UL, before;
	call(__NR_rt_sigprocmask, SIG_SETMASK, &all, &before, sizeof all);
	call(__NR_prctl, PR_SET_CHILD_SUBREAPER, 1, 0, 0);
	long program = call(__NR_clone, SIGCHLD, 0, 0, 0);
	if (program < 0)
		fail(args[0], program);
	if (program == 0) {
		call(__NR_rt_sigprocmask, SIG_SETMASK, &before, 0, sizeof all);
		run(args, env);
	}
	int status, code = -1;
	while (code < 0) {
		int info[32]; // the third is si_code
		long signal = call(__NR_rt_sigtimedwait, &all, info, 0, sizeof all);
		if (signal > 0 && signal != SIGCHLD && (info[2] != SI_KERNEL || signal == SIGHUP)) // the terminal's keys reach the whole group
			call(__NR_kill, program, signal, 0, 0);
		for (long pid; (pid = call(__NR_wait4, -1, &status, WNOHANG, 0)) > 0;)
			if (pid == program)
				code = status & 0x7f ? 128 + (status & 0x7f) : status >> 8 & 0xff;
	}
	for (long pid; (pid = first_child()) > 0 && call(__NR_kill, pid, SIGKILL, 0, 0) == 0;)
		call(__NR_wait4, pid, 0, 0, 0);
	call(__NR_exit_group, code, 0, 0, 0);
}

// hold keeps the task alive for a program that runs beside this process.
static void hold(char **args, char **env)
{
	(void)args, (void)env;
	unsigned long all = ~0UL;
	long timer[4] = {0, 0, ATTACH_SECONDS, 0}, attached = 0;
	call(__NR_rt_sigprocmask, SIG_SETMASK, &all, 0, sizeof all);
	call(__NR_setitimer, 0, timer, 0, 0);
	for (;;) {
		int info[32]; // siginfo_t has 128 bytes, and begins with the signal and si_errno
		long signal = call(__NR_rt_sigtimedwait, &all, info, 0, sizeof all);
		while (call(__NR_wait4, -1, 0, WNOHANG, 0) > 0)
			;
		if (signal < 0 || signal == SIGCHLD)
			continue;
		if (signal == REPORT && info[1] >= 0)
			call(__NR_exit_group, info[1], 0, 0, 0);
		attached |= signal == REPORT;
		long forward = signal == REPORT || signal == SIGALRM ? 0 : signal;
		// In a shared PID namespace, "all processes" are also those of others. The shim kills the task's when this one ends.
		long shared = call(__NR_getpid, 0, 0, 0, 0) != 1;
		if (shared && forward)
			call(__NR_exit_group, 128 + forward, 0, 0, 0);
		long alone = shared || call(__NR_kill, -1, forward, 0, 0) == -ESRCH;
		if (!attached && alone) {
			say("warren: no client has attached, so the program was not started\n");
			call(__NR_exit_group, 125, 0, 0, 0);
		}
	}
}

// on_child sets the action for SIGCHLD. With SIG_IGN, the kernel reaps the children that end from then on.
static void on_child(long handler)
{
	long action[4] = {handler, 0, 0, 0};
	call(__NR_rt_sigaction, SIGCHLD, action, 0, sizeof(long));
}

// serve runs the program on request. Its output goes to the standard output.
static void serve(char **args, char **env)
{
	char asked;
	call(__NR_prctl, PR_SET_CHILD_SUBREAPER, 1, 0, 0);
	while (call(__NR_read, 0, &asked, 1, 0) == 1) {
		on_child(SIG_DFL);
		long program = call(__NR_clone, SIGCHLD, 0, 0, 0);
		if (program == 0) {
			call(__NR_close, 0, 0, 0, 0);
			call(__NR_openat, -100, "/dev/null", 0, 0); // which becomes 0
			call(__NR_dup3, 1, 2, 0, 0);
			run(args, env);
		}
		int status = 126 << 8;
		for (long pid = 0; program > 0 && pid >= 0 && pid != program;)
			pid = call(__NR_wait4, -1, &status, 0, 0);
		on_child(SIG_IGN);
		while (call(__NR_wait4, -1, 0, WNOHANG, 0) > 0)
			;
		unsigned char code = status & 0x7f ? 128 + (status & 0x7f) : status >> 8 & 0xff;
		call(__NR_write, 2, &code, 1, 0);
	}
	call(__NR_exit_group, 0, 0, 0, 0);
}

// load maps a file.
static char *load(const char *name, long *size)
{
	long file = call(__NR_openat, -100, name, 0, 0);
	*size = call(__NR_lseek, file, 0, SEEK_END, 0);
	long at = ask(__NR_mmap, 0, *size, PROT_READ_WRITE, MAP_PRIVATE, file, 0);
	if (file < 0 || *size <= 0 || (at < 0 && at > -4096))
		fail("the program without its variables", file < 0 ? file : -EIO);
	call(__NR_close, file, 0, 0, 0);
	return (char *)at;
}

__attribute__((used)) static void begin(long *stack)
{
	char **args = (char **)stack + 1, **env = args + *stack + 1, *more = 0, *words = 0;
	long become = 0, checks = 0, waits = 0, reaps = 0, size = 0, words_size = 0, known = 0, added = 0;
	for (args++; *args && (*args)[0] == '-' && (*args)[1] != '-'; args++) {
		if ((*args)[1] == 'x') {
			become = 1;
		} else if ((*args)[1] == 's') {
			checks = 1;
		} else if ((*args)[1] == 'w') {
			waits = 1;
		} else if ((*args)[1] == 'r') {
			reaps = 1;
		} else if ((*args)[1] == 'e' && args[1]) {
			more = load(*++args, &size);
		} else if ((*args)[1] == 'a' && args[1]) {
			words = load(*++args, &words_size);
		}
	}
	if (!*args || !args[1])
		fail("nothing", -EINVAL);
	args++;
	char **word = env - 1; // the end of the arguments
	for (long i = 0; i < words_size; i++)
		word -= !words[i];
	if (word < args)
		fail("the program without its arguments", -EINVAL);
	for (char *w = words; w < words + words_size; w += length(w) + 1)
		*word++ = w;
	while (env[known])
		known++;
	for (long i = 0; i < size; i++)
		added += !more[i];
	char *all[known + added + 1], **next = all;
	for (; *env; env++)
		*next++ = *env;
	for (char *v = more; v < more + size; v += length(v) + 1)
		*next++ = v;
	*next = 0;
	(waits ? hold : reaps ? reap : checks ? serve : become ? run : stay)(args, all);
}
