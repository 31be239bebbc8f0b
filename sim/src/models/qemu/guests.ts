/** What the guests have done on all hosts. This is where the safety of VMs is checked. */
import { getCurrentProcess, type Process } from '../../kernel/host';
import { schedule, world } from '../../kernel/world';
import { note, violate } from '../../timeline';
import type { Disk } from './images';

/** The HA guide's limit for a guest that has failed over while its whole host was frozen, and then resumes. */
const MAX_MS_AFTER_THAW = 2_000;

/** The guests by the ID of their VM. */
export const guests = new Map<string, Guest>();

/** Returns the guest of the latest VM with this name that has had a QEMU process. */
export const findGuest = (name: string): Guest | undefined =>
  [...guests.values()].findLast((guest) => guest.name === name);

export class Guest {
  readonly id: string;
  readonly name: string;
  /** The QEMU process in which the guest is running, or null if it is paused or off. */
  process: Process | null = null;
  bootCount = 0;
  /** How often a watchdog has stopped the guest's process. */
  pauseCount = 0;
  /** The last value that the guest has written to its first disk and flushed. */
  counter = 0;
  /** Set this before a revert to a snapshot. It allows one boot from an older disk. */
  mayRevert = false;
  ignoresPowerButton = false;
  /** A guest does not notice an outage between two writes. */
  writeEveryMs = 2_000;
  /** How many CPUs the running guest tries to use. */
  busyCpus = 0;
  /** Makes the running guest power itself off. */
  shutDown = (): void => undefined;

  constructor(id: string, name: string) {
    this.id = id;
    this.name = name;
    guests.set(id, this);
  }

  /** Records that the guest runs in this process from now on. */
  start(isBoot: boolean, process = getCurrentProcess()): void {
    const previous = this.process;
    const failAsDuplicate = () => violate(`VM ${this.name} runs on ${previous?.host.name} and in another process`);
    this.process = process;
    note(`VM ${this.name} ${isBoot ? 'boots' : 'resumes'}`);
    if (previous?.host.isFrozen) schedule(0, () => schedule(MAX_MS_AFTER_THAW, failAsDuplicate), previous);
    else if (previous !== null) failAsDuplicate();
  }

  pause(process: Process): void {
    this.pauseCount += 1;
    this.stop(process, 'SIGSTOP');
  }

  stop(process: Process, reason: string): void {
    note(`VM ${this.name} stops (${reason})`, process.host.name);
    if (this.process === process) this.process = null;
  }

  /**
   * Checks that the disk has the last write, and writes the next value.
   *
   * @param memory - The last write that the guest remembers, or null if it is booting.
   * @returns The new content of the guest's memory.
   */
  write(disk: Disk, memory: number | null): number | null {
    const isOld = this.process !== world.current;
    if (isOld && !disk.rejectsOldWriters) violate(`a write of an old process of VM ${this.name} has reached its disk`);
    if (isOld || disk.isHung) return memory;
    return this.commit(disk, memory);
  }

  /** Like `write`, for a write that has reached the disk, whichever process has sent it. */
  commit(disk: Disk, memory: number | null): number {
    const data = disk.read();
    if (memory === null) this.bootCount += 1;
    else if (memory !== this.counter) violate(`VM ${this.name} continues with outdated memory`);
    if (disk.isDeleted) violate(`the disk of the running VM ${this.name} was deleted`);
    if (data.counter !== this.counter && memory === null && this.mayRevert) this.mayRevert = false;
    else if (data.counter !== this.counter)
      violate(`VM ${this.name} has flushed the write ${this.counter}, but its disk has the write ${data.counter}`);
    this.counter += 1;
    disk.write({ ...data, counter: this.counter });
    return this.counter;
  }
}
