/** The part of systemd that the host service uses: one transient unit for apt, and reboots and power-offs. */
import { requestEvacuation } from '@quorate/agent/evacuation';
import type { Server } from '../../cluster/server';
import type { Service } from '../../cluster/service';
import { type Process, type Program, runForever } from '../../kernel/host';
import { schedule, sleep, world } from '../../kernel/world';
import { unmodeled } from '../../node/unmodeled';
import { note } from '../../timeline';

type PowerAction = 'reboot' | 'poweroff';

const UPDATE_UNIT = 'quorate-host-update.service';
/** The time that the firmware and the kernel need for a reboot. */
const BOOT_MS = [15_000, 30_000] as const;

export class Systemd {
  /** The services other than the daemon and the agent. They stop after those two. */
  readonly services = new Map<string, Service>();
  /** Called when a shutdown is requested, before anything stops. */
  readonly powerHandlers = new Set<(action: PowerAction) => void>();
  /** The requested shutdown, until the host boots again. */
  action: PowerAction | null = null;
  readonly #server: Server;
  #update: { readonly process: Process; readonly description: string } | null = null;

  /** @param runScript - The model of the only command that `systemd-run` can start. */
  constructor(server: Server, runScript: Program) {
    this.#server = server;
    server.bootHandlers.push(() => {
      const { nextPid } = server;
      Object.assign(server, { nextPid: 1 }).run(['/sbin/init'], runForever);
      server.nextPid = nextPid;
      this.action = null;
    });
    server.installProgram('/usr/bin/systemctl', ({ argv, stdout }) => void stdout.write(this.#control(argv.slice(1))));
    server.installProgram('/usr/bin/systemd-run', ({ argv }) => {
      const [, , , unit, description = '', ...command] = argv;
      if (unit !== `--unit=${UPDATE_UNIT}`) throw unmodeled(`systemd-run ${unit}`);
      if (this.#update?.process.exit === null || this.action !== null) return 1;
      this.#update = { process: server.run(command, runScript), description: description.replace(/^.*?=/, '') };
      return 0;
    });
  }

  /** Returns the output of `systemctl`. */
  #control(args: readonly string[]): string {
    const command = args.join(' ');
    if (command === 'list-units --failed --plain --no-legend') return '';
    if (command === `show --property=ActiveState,Description ${UPDATE_UNIT}`)
      return this.#update?.process.exit === null
        ? `Description=${this.#update.description}\nActiveState=active\n`
        : `Description=${UPDATE_UNIT}\nActiveState=inactive\n`;
    if (!/^--no-block (reboot|poweroff)$/.test(command)) throw unmodeled(`systemctl ${command}`);
    this.shutDown(args[1] as PowerAction);
    return '';
  }

  /** Starts a shutdown, like `systemctl reboot`, `systemctl poweroff` or the power button. */
  shutDown(action: PowerAction): void {
    if (this.action !== null) return;
    note(`systemctl ${action}`, this.#server.name);
    for (const handler of this.powerHandlers) handler(action);
    this.action = action;
    this.#server.run(['/usr/lib/systemd/systemd-shutdown'], (self) => this.#stopUnits(self, action));
  }

  async #stopUnits(self: Process, action: PowerAction): Promise<void> {
    const server = this.#server;
    const stop = (service: Service): Promise<void> => {
      // This process exits only when the host is off, so `start` just enables the service for the next boot.
      if (service.isEnabled) self.exitHandlers.add(() => service.start());
      return service.stop();
    };
    await sleep(world.random.between(50, 500));
    this.#update?.process.kill('SIGTERM');
    // This is the stop command of quorate-evacuate.service.
    await requestEvacuation('/var/lib/quorate', new AbortController().signal).catch(() => undefined);
    await Promise.all([server.daemon, server.agent].map(stop));
    await Promise.all([...this.services.values()].map(stop));
    await server.disk.waitForFlush();
    server.disk.flush();
    note('is off');
    const { bootCount } = server;
    const boot = () => server.bootCount === bootCount && server.powerOn();
    if (action === 'reboot') schedule(world.random.between(...BOOT_MS), boot, world.root);
    server.powerOff();
  }
}
