/**
 * Live migration between two processes that share their disks. The source sends one line that stands for the bulk of
 * the memory, and waits for a reply that stands for TCP's flow control. The second line is the guest's final state.
 */
import { world } from '../../kernel/world';
import { connect, type Socket } from '../../node/net';
import { unmodeled } from '../../node/unmodeled';
import { QemuError } from './images';
import { type Commands, type Monitor, readLines } from './monitor';
import type { RunState, Vm } from './vm';

type FinalState = { readonly state: RunState; readonly memory: number | null; readonly devices: readonly string[] };
type Status = 'active' | 'pre-switchover' | 'completed' | 'failed' | 'cancelled';
type Capability = { readonly capability: string; readonly state: boolean };

const BULK = 'memory';

export class Migration {
  readonly #vm: Vm;
  #status: Status | undefined;
  /** The connection of the migration that is in progress. */
  #socket: Socket | null = null;
  #stateBeforePause: RunState = 'running';
  #pausesBeforeSwitchover = false;

  constructor(vm: Vm) {
    this.#vm = vm;
  }

  /** TLS and the limits for bandwidth and downtime have no effect. */
  createCommands(): Commands {
    return {
      'object-add': ({ 'qom-type': type }: { 'qom-type': string }) => {
        if (type !== 'tls-creds-psk') throw new QemuError(unmodeled(`the QEMU object ${type}`).message);
      },
      'object-del': () => undefined,
      'migrate-set-parameters': () => undefined,
      'migrate-set-capabilities': ({ capabilities }: { capabilities: Capability[] }) => {
        this.#requireIdle();
        for (const { capability, state } of capabilities)
          if (capability === 'pause-before-switchover') this.#pausesBeforeSwitchover = state;
      },
      getfd: ({ fdname }: { fdname: string }, monitor) => {
        const { received, sockets } = monitor;
        if (received === null || typeof received === 'string')
          throw new QemuError('No file descriptor supplied via SCM_RIGHTS');
        sockets.get(fdname)?.destroy();
        sockets.set(fdname, received);
      },
      closefd: ({ fdname }: { fdname: string }, monitor) => void takeSocket(monitor, fdname).destroy(),
      'query-migrate': () => ({ status: this.#status }),
      'query-yank': () => (this.#socket === null ? [] : [{ type: 'migration' }]),
      yank: () => void this.#socket?.destroy(),
      'migrate-incoming': ({ uri }: { uri: string }, monitor) => this.receive(open(uri, monitor)),
      migrate: ({ uri }: { uri: string }, monitor) => {
        this.#requireIdle();
        if (this.#vm.state === 'postmigrate')
          throw new QemuError("Can't migrate the vm that was paused due to previous migration");
        this.#send(open(uri, monitor));
      },
      'migrate-continue': () => {
        if (this.#status !== 'pre-switchover') throw new QemuError(`Migration not in expected state: ${this.#status}`);
        this.#switchOver();
      },
      migrate_cancel: () => this.#abort('cancelled'),
    };
  }

  /** Receives a guest. The process exits if that fails. */
  receive(socket: Socket): void {
    const vm = this.#vm;
    const fail = (): void => {
      vm.process.stderr.write(`${vm.process.name}: load of migration failed: Input/output error\n`);
      vm.process.terminate({ code: 1, signal: null });
    };
    this.#begin(socket, fail);
    readLines(socket, (line) => {
      if (line === BULK) return void socket.write('\n');
      const { state, memory, devices }: FinalState = JSON.parse(line);
      if (devices.some((id) => vm.findDevice(id) === undefined)) return fail();
      vm.memory = memory;
      vm.halt(state === 'running' ? 'paused' : state);
      this.#finish('completed');
    });
  }

  #send(socket: Socket): void {
    const vm = this.#vm;
    const pause = async (): Promise<void> => {
      if (this.#socket !== socket) return;
      this.#stateBeforePause = vm.state;
      vm.halt('finish-migrate');
      await vm.pendingWrite;
      if (this.#socket !== socket) return;
      if (this.#pausesBeforeSwitchover) this.#setStatus('pre-switchover');
      else this.#switchOver();
    };
    // A source that waits before the switchover does not notice that the connection is lost.
    this.#begin(socket, () => this.#status === 'active' && this.#abort('failed'));
    socket.on('data', () => setTimeout(pause, world.random.between(50, 3_000))).write(`${BULK}\n`);
  }

  /** As in QEMU without a return path, the source does not learn whether the final state has arrived. */
  #switchOver(): void {
    const vm = this.#vm;
    if (!this.#socket?.writable) {
      this.#abort('failed');
      return;
    }
    const devices = [...vm.devices].flatMap(({ id }) => id ?? []);
    const final: FinalState = { state: this.#stateBeforePause, memory: vm.memory, devices };
    for (const image of vm.nodes.values()) image.unlock();
    this.#socket.write(`${JSON.stringify(final)}\n`);
    vm.halt('postmigrate');
    this.#finish('completed');
  }

  #abort(status: 'failed' | 'cancelled'): void {
    const vm = this.#vm;
    if (this.#socket === null || vm.state === 'inmigrate') return;
    this.#finish(status);
    if (vm.state !== 'finish-migrate') return;
    if (this.#stateBeforePause === 'running') vm.resume();
    else vm.halt('postmigrate');
  }

  #begin(socket: Socket, onLost: () => void): void {
    this.#socket = socket;
    const onClose = (): void => void (this.#socket === socket && onLost());
    socket.on('error', () => undefined).once('close', onClose);
    if (socket.destroyed) setTimeout(onClose);
    this.#setStatus('active');
  }

  #finish(status: 'completed' | 'failed' | 'cancelled'): void {
    this.#socket?.destroySoon();
    this.#socket = null;
    this.#setStatus(status);
  }

  #setStatus(status: Status): void {
    this.#status = status;
    this.#vm.emit('MIGRATION', { status });
  }

  #requireIdle(): void {
    if (this.#socket !== null) throw new QemuError("There's a migration process in progress");
  }
}

const takeSocket = ({ sockets }: Monitor, name: string): Socket => {
  const socket = sockets.get(name);
  if (socket === undefined) throw new QemuError(`File descriptor named '${name}' has not been found`);
  sockets.delete(name);
  return socket;
};

const open = (uri: string, monitor: Monitor): Socket => {
  const [scheme, name = ''] = uri.split(':');
  if (scheme === 'fd') return takeSocket(monitor, name);
  if (scheme === 'unix') return connect(name);
  throw new QemuError(unmodeled(`a migration to ${uri}`).message);
};
