/** A service of a host, which behaves like the systemd units in `deploy/`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Host, Process, Program } from '../kernel/host';
import { cancel, schedule, type Task, world } from '../kernel/world';

/** `unit` is the text of the unit file. Without one, the service has no watchdog. */
type ServiceOptions = { readonly argv: readonly string[]; readonly unit?: string };

const DEFAULT_RESTART_DELAY_MS = 2_000;
/** `TimeoutStopSec` and `RestartPreventExitStatus` of the units. A status of 0 is no failure. */
const STOP_TIMEOUT_MS = 60_000;
const FINAL_STATUSES = [0, 73, 77, 78];

/** A started service starts again after a failure and after a boot, until it is stopped. */
export class Service {
  readonly #host: Host;
  readonly #argv: readonly string[];
  readonly #unit: string;
  readonly #program: Program;
  #process: Process | null = null;
  #isEnabled = false;
  #restart: Task | undefined;

  constructor(host: Host, { argv, unit = '' }: ServiceOptions, program: Program) {
    this.#host = host;
    this.#argv = argv;
    this.#unit = unit;
    this.#program = program;
    host.bootHandlers.push(() => this.#isEnabled && this.start());
  }

  /** The main process, or null if the service is not running. */
  get process(): Process | null {
    return this.#process?.exit === null ? this.#process : null;
  }

  get isEnabled(): boolean {
    return this.#isEnabled;
  }

  start(): void {
    this.#isEnabled = true;
    cancel(this.#restart);
    if (!this.#host.isOn || this.process !== null) return;
    const process = this.#host.run(this.#argv, this.#program);
    this.#process = process;
    this.#watch(process);
    const delayMs = this.#readMs('RestartSec') ?? DEFAULT_RESTART_DELAY_MS;
    process.exitHandlers.add(() => {
      if (this.#isEnabled && !FINAL_STATUSES.includes(process.exit?.code ?? -1))
        this.#restart = schedule(delayMs, () => this.#isEnabled && this.start(), world.root);
    });
  }

  /** Sends SIGTERM, and SIGKILL after the timeout. Resolves when the process has exited. */
  async stop(): Promise<void> {
    this.#isEnabled = false;
    const { process } = this;
    if (process === null) return;
    const caller = world.current;
    schedule(STOP_TIMEOUT_MS, () => process.kill(), world.root);
    await new Promise<void>((resolve) => {
      process.exitHandlers.add(() => schedule(0, resolve, caller));
      process.kill('SIGTERM');
    });
  }

  #readSetting(name: string): string | undefined {
    return new RegExp(`^${name}=(.*)$`, 'm').exec(this.#unit)?.[1];
  }

  #readMs(name: string): number | null {
    return 1_000 * Number(this.#readSetting(name)) || null;
  }

  /**
   * Kills a stopped process at the latest possible time, which is when its freeze monitor is stopped too. The monitor
   * keeps feeding the watchdog of a process that waits for the CPU or a disk.
   */
  #watch(process: Process): void {
    const timeoutMs = this.#readMs('WatchdogSec');
    // A stopped process acts on no other signal.
    if (timeoutMs === null || this.#readSetting('WatchdogSignal') !== 'SIGKILL') return;
    const note = /^ExecStopPost=.* != watchdog .* > ([^;]+);/m.exec(this.#unit)?.[1];
    const expire = (): void => {
      if (process.exit !== null) return;
      process.kill();
      if (note === undefined) return;
      this.#host.run(['/bin/sh'], () => {
        mkdirSync(dirname(note), { recursive: true });
        writeFileSync(note, '');
        return 0;
      });
    };
    let timer: Task | undefined;
    process.stopHandlers.add((isStopped) => {
      cancel(timer);
      if (isStopped) timer = schedule(timeoutMs, expire, world.root);
    });
  }
}
