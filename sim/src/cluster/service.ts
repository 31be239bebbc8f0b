/** A service of a host, which behaves like the systemd units in `deploy/`. */
import type { Host, Process, Program } from '../kernel/host';
import { cancel, schedule, type Task, world } from '../kernel/world';

/** `RestartSec`, `TimeoutStopSec` and `RestartPreventExitStatus` of the units. A status of 0 is no failure. */
const RESTART_DELAY_MS = 2_000;
const STOP_TIMEOUT_MS = 60_000;
const FINAL_STATUSES = [0, 73, 77, 78];

/** A started service starts again after a failure and after a boot, until it is stopped. */
export class Service {
  readonly #host: Host;
  readonly #argv: readonly string[];
  readonly #program: Program;
  #process: Process | null = null;
  #isEnabled = false;
  #restart: Task | undefined;

  constructor(host: Host, argv: readonly string[], program: Program) {
    this.#host = host;
    this.#argv = argv;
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
    process.exitHandlers.add(() => {
      if (this.#isEnabled && !FINAL_STATUSES.includes(process.exit?.code ?? -1))
        this.#restart = schedule(RESTART_DELAY_MS, () => this.#isEnabled && this.start(), world.root);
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
}
