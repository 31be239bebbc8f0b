/**
 * Simulated servers and their processes, which refer to each other. A host has processes, file systems, a clock and a
 * network address. A process is a function of the simulator or of the product that runs on a host.
 */
import assert from 'node:assert/strict';
import { PassThrough, type Readable, type Writable } from 'node:stream';
import { Inode, Volume } from './volume';
import { releaseHeldTasks, schedule, type Task, type TaskOwner, world } from './world';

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

/** The models that run when these files are executed. */
export const programs = new WeakMap<Inode, Program>();

/** All hosts, by their IP address. */
export const hosts = new Map<string, Host>();

export const STORAGE_NETWORK = '10.1.0.0/24';

const DIRECTORIES = ['/dev', '/etc', '/mnt', '/proc', '/run', '/tmp', '/usr/bin', '/var/lib'];

export class Host {
  readonly name: string;
  readonly address: string;
  /** The address in `STORAGE_NETWORK`, which Ceph uses. */
  readonly storageAddress: string;
  readonly cpus = 8;
  readonly memoryBytes = 32 * 2 ** 30;
  /** The system disk. */
  readonly disk = new Volume();
  /** The file systems by their mount point. Hosts share storage by mounting the same volume. */
  readonly mounts = new Map<string, Volume>([['/', this.disk]]);
  readonly processes = new Map<number, Process>();
  /** Run after each boot, to start the host's services. */
  readonly bootHandlers: (() => void)[] = [];
  kernelRelease = '6.12.0';
  isOn = false;
  isFrozen = false;
  bootCount = 0;
  bootedAtMs = 0;
  nextPid = 1;
  /** How far the wall clock is ahead of the true time. */
  clockOffsetMs = 0;
  readonly #cpu = { atMs: 0, busyMs: 0, idleMs: 0, waitMs: 0 };

  constructor(name: string, address: string) {
    this.name = name;
    this.address = address;
    this.storageAddress = `10.1.0.${address.split('.')[3]}`;
    hosts.set(address, this);
    for (const path of DIRECTORIES) this.#makeDirectory(path);
    this.#addEntry('/bin', Object.assign(new Inode(this.disk, 'symlink', 0o777), { target: 'usr/bin' }));
    this.#addEntry('/dev/null', new Inode(this.disk, 'device', 0o666));
    this.installFile('/etc/machine-id', `${Buffer.from(name.padEnd(16).slice(0, 16)).toString('hex')}\n`);
  }

  get uptimeMs(): number {
    return world.nowMs - this.bootedAtMs;
  }

  /** Shares the CPUs among the processes for the time since the last call, and returns the host's totals. */
  accountCpu(): Readonly<Record<'busyMs' | 'idleMs' | 'waitMs', number>> {
    const cpu = this.#cpu;
    const elapsedMs = world.nowMs - cpu.atMs;
    const processes = [...this.processes.values()];
    const demand = processes.reduce((sum, process) => sum + process.getCpuDemand(), 0);
    const granted = Math.min(1, this.cpus / demand);
    for (const process of processes) process.cpuMs += elapsedMs * granted * process.getCpuDemand();
    cpu.atMs = world.nowMs;
    cpu.busyMs += elapsedMs * granted * demand;
    cpu.idleMs += elapsedMs * (this.cpus - granted * demand);
    cpu.waitMs += elapsedMs * (1 - granted);
    return cpu;
  }

  /** Adds a file to the system disk, as an installation would. It survives a power cut. */
  installFile(path: string, content: string | Buffer, mode = 0o644): Inode {
    const data = typeof content === 'string' ? Buffer.from(content) : content;
    return this.#addEntry(
      path,
      Object.assign(new Inode(this.disk, 'file', mode), { content: { data, size: data.length } }),
    );
  }

  /** Adds an executable file that `child_process.spawn` runs as the given model. */
  installProgram(path: string, program: Program): void {
    programs.set(this.installFile(path, '', 0o755), program);
  }

  mount(path: string, volume: Volume): void {
    this.#makeDirectory(path);
    this.mounts.set(path, volume);
  }

  /** Starts a process without a parent. */
  run(argv: readonly string[], program: Program): Process {
    return new Process(this, { argv }).start(program);
  }

  findProcesses(name: string): Process[] {
    return [...this.processes.values()].filter((process) => process.name === name);
  }

  powerOn(): void {
    if (this.isOn) return;
    // The firmware and the kernel have already used some of the uptime. PIDs repeat after a reboot.
    Object.assign(this, { isOn: true, bootCount: this.bootCount + 1, bootedAtMs: world.nowMs - 10_000, nextPid: 500 });
    for (const path of ['/run', '/tmp']) this.mounts.set(path, new Volume('tmpfs'));
    for (const handler of this.bootHandlers) handler();
  }

  /** Cuts the power. No packet tells other hosts about it, and data that is not durable is lost. */
  powerOff(): void {
    Object.assign(this, { isOn: false, isFrozen: false });
    for (const process of [...this.processes.values()]) process.kill();
    this.disk.losePower();
  }

  /** Stops all processes and the network until the returned function is called. The host's clocks keep running. */
  freeze(): () => void {
    this.isFrozen = true;
    const thaws = [...this.processes.values()].map((process) => process.freeze());
    return () => {
      this.isFrozen = false;
      for (const thaw of thaws) thaw();
    };
  }

  #addEntry(path: string, inode: Inode): Inode {
    const split = path.lastIndexOf('/');
    this.#makeDirectory(path.slice(0, split)).entries.set(
      path.slice(split + 1),
      Object.assign(inode, { linkCount: 1 }),
    );
    return inode;
  }

  #makeDirectory(path: string): Inode {
    let directory = this.disk.root;
    for (const name of path.split('/').filter(Boolean)) {
      const next = directory.entries.get(name) ?? new Inode(this.disk, 'directory', 0o755);
      directory.entries.set(name, next);
      directory = next;
    }
    return directory;
  }
}

export class Process implements TaskOwner {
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

  /** True between SIGSTOP and SIGCONT. */
  get isStopped(): boolean {
    return this.#isStopped;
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

/** Returns the process whose code is running. */
export const getCurrentProcess = (): Process => {
  assert(world.current instanceof Process, 'only processes own tasks');
  return world.current;
};
