/** The state of one QEMU process: its run state, its disks and its guest. */
import { appendFileSync } from 'node:fs';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { getCurrentProcess, type Process } from '../../kernel/host';
import { schedule, world } from '../../kernel/world';
import { unmodeled } from '../../node/unmodeled';
import { violate } from '../../timeline';
import type { Guest } from './guests';
import { type Disk, Image, QemuError } from './images';
import { RbdDisk, type RbdOptions } from './rbd-disk';

export type RunState =
  'prelaunch' | 'running' | 'paused' | 'io-error' | 'shutdown' | 'inmigrate' | 'finish-migrate' | 'postmigrate';
export type Device = { readonly driver: string; readonly id?: string; readonly drive?: string };
type FileOptions = RbdOptions & { readonly driver: string; readonly filename?: string };
export type NodeOptions = FileOptions & {
  readonly 'node-name': string;
  readonly file?: FileOptions | string;
  readonly backing?: unknown;
  readonly 'read-only'?: boolean;
};

export const BOOT_DISK = 'disk0';

export const isRbdNode = ({ file }: NodeOptions): boolean => typeof file === 'object' && file.driver === 'rbd';

/** Whatever its disks contain, the guest boots immediately, keeps writing a counter, and obeys the power button. */
export class Vm {
  readonly process: Process = getCurrentProcess();
  readonly nodes = new Map<string, Disk>();
  readonly devices = new Set<Device>();
  /** The files that were passed with `add-fd`, by the number of their set. */
  readonly passedFiles = new Map<number, { readonly path: string; readonly opaque: string }>();
  /** The monitors' clients. */
  readonly listeners = new Set<(event: string, data?: object) => void>();
  state: RunState = 'prelaunch';
  /** The last write that the guest remembers, or null until it has booted. */
  memory: number | null = null;
  /** Null for a process that only opens disks. */
  guest: Guest | null = null;
  consoleLog: string | null = null;
  /** The guest's write that waits for Ceph. QEMU completes it before it reports a pause or migrates the guest. */
  pendingWrite: Promise<void> | undefined;
  /** The guest's completed writes to Ceph, as `query-blockstats` counts them. */
  readonly stats = { wr_operations: 0, wr_total_time_ns: 0 };
  readonly #paths = new Map<string, string>();
  #writer: NodeJS.Timeout | undefined;

  constructor() {
    const { process } = this;
    process.getCpuDemand = () => (this.state === 'running' ? (this.guest?.busyCpus ?? 0) : 0);
    process.exitHandlers.add(() => this.state === 'running' && this.guest?.stop(process, 'QEMU has exited'));
    process.stopHandlers.add((isStopped) => {
      if (this.state !== 'running' || this.guest === null) return;
      if (isStopped) this.guest.pause(process);
      else this.guest.start(false, process);
    });
  }

  emit(event: string, data?: object): void {
    for (const listener of this.listeners) listener(event, data);
  }

  /** Opens a block node. The target of a migration locks its disks only when it resumes the guest. */
  addNode({ 'node-name': name, file, backing, 'read-only': isReadOnly, ...own }: NodeOptions): void {
    const { driver, filename = '' } =
      typeof file === 'string' ? { driver: 'file', filename: this.#paths.get(file) } : (file ?? own);
    if (driver !== 'file' || backing || isReadOnly) throw unmodeled(`the block node ${name} (${driver})`);
    if (this.nodes.has(name)) throw new QemuError(`Duplicate nodes with node-name='${name}'`);
    const path = this.passedFiles.get(Number(filename.split('/dev/fdset/')[1]))?.path ?? filename;
    const image = new Image(path, own.driver === 'file' ? 'raw' : own.driver);
    image.read();
    this.nodes.set(name, this.state === 'inmigrate' ? image : image.lock());
    this.#paths.set(name, path);
  }

  async addRbdNode({ 'node-name': name, file }: NodeOptions): Promise<void> {
    if (this.nodes.has(name)) throw new QemuError(`Duplicate nodes with node-name='${name}'`);
    this.nodes.set(name, await RbdDisk.open(file as RbdOptions));
  }

  requireNode(name: string): Disk {
    const image = this.nodes.get(name);
    if (image === undefined) throw new QemuError(`Cannot find device='' nor node-name='${name}'`);
    return image;
  }

  findDevice(id: string | undefined): Device | undefined {
    return [...this.devices].find((device) => device.id === id);
  }

  addDevice(device: Device): void {
    if (device.id !== undefined && this.findDevice(device.id))
      throw new QemuError(`Duplicate device ID '${device.id}'`);
    if (device.drive !== undefined) this.requireNode(device.drive);
    this.devices.add(device);
  }

  resume(): void {
    if (this.state === 'running') return;
    for (const image of this.nodes.values()) image.lock();
    this.state = 'running';
    this.emit('RESUME');
    this.guest?.start(this.memory === null);
    if (this.guest !== null) this.guest.shutDown = () => schedule(0, () => this.shutDown(), this.process);
    this.#keepWriting();
  }

  #keepWriting(): void {
    if (this.guest === null) return;
    this.#writer = setTimeout(() => this.#keepWriting(), this.guest.writeEveryMs);
    this.#write();
  }

  /** Enters a state in which the guest does not run. */
  halt(state: Exclude<RunState, 'running'>): void {
    const wasRunning = this.state === 'running';
    this.state = state;
    if (!wasRunning) return;
    clearTimeout(this.#writer);
    this.guest?.stop(this.process, state);
    this.emit('STOP');
  }

  shutDown(): void {
    this.inGuest(() => {
      this.emit('SHUTDOWN', { guest: true, reason: 'guest-shutdown' });
      this.halt('shutdown');
    });
  }

  reset(): void {
    this.memory = null;
    this.emit('RESET', { guest: false });
    if (!['running', 'inmigrate', 'finish-migrate'].includes(this.state)) this.state = 'prelaunch';
  }

  /** Runs something that the guest does after a moment, unless the guest is not running then. */
  inGuest(run: () => void): void {
    setTimeout(() => this.state === 'running' && run(), world.random.between(50, 1_500));
  }

  async #writeToCeph(disk: RbdDisk, guest: Guest): Promise<void> {
    const commit = (): void => {
      if (guest.process !== null && guest.process !== this.process)
        violate(`a write of an old process of VM ${guest.name} has reached its disk`);
      this.memory = guest.commit(disk, this.memory);
    };
    const startedAtMs = performance.now();
    await disk.submit(commit).catch(() => {
      this.emit('BLOCK_IO_ERROR', { 'node-name': BOOT_DISK, operation: 'write', action: 'stop', nospace: false });
      if (this.state === 'running') this.halt('io-error');
    });
    this.stats.wr_operations += 1;
    this.stats.wr_total_time_ns += (performance.now() - startedAtMs) * 1e6;
    this.pendingWrite = undefined;
  }

  #write(): void {
    const disk = this.nodes.get(BOOT_DISK);
    if (disk === undefined || this.guest === null) return;
    const isBoot = this.memory === null && this.pendingWrite === undefined;
    if (disk instanceof RbdDisk) this.pendingWrite ??= this.#writeToCeph(disk, this.guest);
    else this.memory = this.guest.write(disk, this.memory);
    const { isFull, isHung } = this.process.host.disk;
    if (isBoot && this.consoleLog !== null && !isFull && !isHung)
      appendFileSync(this.consoleLog, `${TINY_GREETING}\r\n`);
  }
}
