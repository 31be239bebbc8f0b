/** Simulated processes. A process is a function of the simulator or of the product that runs on a simulated host. */
import { PassThrough, type Readable, type Writable } from 'node:stream';
import type { Host } from './host';
import { releaseHeldTasks, schedule, type Task, world } from './world';

export type Exit = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

/** The main function of a process. The process exits with the returned status, or with 0. */
export type Program = (self: Process) => Promise<unknown> | number | undefined;

type ProcessOptions = {
  /** The command line, starting with the program's path. */
  readonly argv: readonly string[];
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly cwd?: string;
  readonly parent?: Process;
};

/** One end of a pipe or one open file of a process. */
type Output = Pick<Writable, 'write'>;
const NO_OUTPUT: Output = { write: () => true };
/** The environment of a process that systemd starts. */
const DEFAULT_ENV = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' };

export class Process {
  readonly host: Host;
  readonly pid: number;
  readonly parent: Process | null;
  readonly startedAtMs = world.nowMs;
  readonly env: Readonly<Record<string, string | undefined>>;
  argv: readonly string[];
  cwd: string;
  /** Null while the process is alive. */
  exit: Exit | null = null;
  /** The number of reasons for which the process does not run, such as SIGSTOP or a hung disk. */
  freezeCount = 0;
  readonly heldTasks: Task[] = [];
  /** Run at the exit, in the context of the process that caused it. They may only change models and call `schedule`. */
  readonly exitHandlers = new Set<() => void>();
  /** Run when SIGSTOP or SIGCONT has changed the process. The limits of `exitHandlers` apply. */
  readonly stopHandlers = new Set<(isStopped: boolean) => void>();
  /** A signal without a handler terminates the process. */
  readonly signalHandlers = new Map<NodeJS.Signals, () => void>();
  /** Returns how many CPUs the process would keep busy. Only the counters in /proc depend on it. */
  getCpuDemand = (): number => 0;
  cpuMs = 0;
  stdin: Readable = new PassThrough().end();
  stdout = NO_OUTPUT;
  stderr = NO_OUTPUT;
  #isStopped = false;

  constructor(host: Host, { argv, env = DEFAULT_ENV, cwd = '/', parent }: ProcessOptions) {
    this.host = host;
    this.pid = host.nextPid++;
    this.parent = parent ?? null;
    this.env = env;
    this.argv = argv;
    this.cwd = cwd;
    host.processes.set(this.pid, this);
  }

  /** The file name of the program. */
  get name(): string {
    return this.argv[0]?.split('/').at(-1) ?? '';
  }

  /** Starts the main function. An error that it throws is an unhandled rejection, which fails the simulation. */
  start(program: Program): this {
    const run = async (): Promise<void> => {
      const status = await program(this);
      this.terminate({ code: typeof status === 'number' ? status : 0, signal: null });
    };
    schedule(world.random.between(0.5, 3), () => void run(), this);
    return this;
  }

  kill(signal: NodeJS.Signals = 'SIGKILL'): void {
    const handler = signal === 'SIGKILL' ? undefined : this.signalHandlers.get(signal);
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') this.#setStopped(signal === 'SIGSTOP');
    else if (handler === undefined) this.terminate({ code: null, signal });
    else schedule(0, handler, this);
  }

  /** Ends the process now. Its remaining code can still run until its next `await`, but its system calls fail. */
  terminate(exit: Exit): void {
    if (this.exit !== null) return;
    this.exit = exit;
    this.host.processes.delete(this.pid);
    for (const handler of [...this.exitHandlers]) handler();
  }

  /** Keeps the process from running until the returned function is called. */
  freeze(): () => void {
    this.freezeCount += 1;
    return () => this.#thaw();
  }

  #thaw(): void {
    this.freezeCount -= 1;
    if (this.freezeCount === 0) releaseHeldTasks(this);
  }

  #setStopped(isStopped: boolean): void {
    if (isStopped === this.#isStopped || this.exit !== null) return;
    this.#isStopped = isStopped;
    for (const handler of this.stopHandlers) handler(isStopped);
    if (isStopped) this.freeze();
    else this.#thaw();
  }
}

/** A promise that never settles, for a program that runs until it is terminated. */
export const runForever = (): Promise<never> => new Promise(() => undefined);

/** Creates an error like those of Node.js's system calls. */
export const systemError = (code: string, syscall: string, path?: string): NodeJS.ErrnoException =>
  Object.assign(new Error(`${code}: ${syscall}${path === undefined ? '' : ` '${path}'`}`), { code, syscall, path });
