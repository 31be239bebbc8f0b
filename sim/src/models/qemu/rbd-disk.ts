/** An RBD image that QEMU or one of its tools has open, with its own Ceph client. */
import { connect } from '../ceph/connect';
import { CephError, type Client, type RbdImage } from '../ceph/pool';
import { Disk, type DiskData, QemuError } from './images';

/** The options of QEMU's driver `rbd`. */
export type RbdOptions = { readonly conf?: string; readonly image?: string };

const toQemuError = (error: unknown): never => {
  throw error instanceof CephError ? new QemuError(`${error.step}: ${error.reason}`) : error;
};

/** `read` and `write` take effect immediately, so use `submit` for anything that must wait for Ceph. */
export class RbdDisk extends Disk {
  readonly isHung = false;
  readonly #client: Client;
  readonly #name: string;
  readonly #image: RbdImage;

  /** Waits until Ceph responds. Throws a `QemuError` if no monitor does, or if the image is missing. */
  static async open({ conf = '', image: name = '' }: RbdOptions): Promise<RbdDisk> {
    const client = await connect(conf).catch(toQemuError);
    const { pool } = client;
    const image = await pool.request(client, name, () => {
      pool.images.get(name)?.watchers.add(client);
      return pool.images.get(name);
    });
    if (image === undefined) throw new QemuError(`error reading header from ${name}: No such file or directory`);
    return new RbdDisk(client, name, image);
  }

  constructor(client: Client, name: string, image: RbdImage) {
    super();
    this.#client = client;
    this.#name = name;
    this.#image = image;
    // A process that is killed leaves its watch behind.
    client.process.exitHandlers.add(() => client.process.exit?.signal === null && this.close());
  }

  /** The driver and the file name that QEMU reports. */
  get source() {
    return { drv: 'rbd', file: `json:${JSON.stringify({ user: this.#client.login?.user })}` };
  }

  get isDeleted(): boolean {
    return this.#client.pool.images.get(this.#name) !== this.#image;
  }

  /** Runs `apply` when Ceph executes a request of this client. Throws a `QemuError` if the client is blocklisted. */
  submit(apply: () => void): Promise<void> {
    return this.#client.pool.request(this.#client, this.#name, apply).catch(toQemuError);
  }

  waitForFlush(): Promise<void> {
    return this.submit(() => undefined);
  }

  read(): DiskData {
    return this.#image.data;
  }

  write(data: DiskData): void {
    this.#image.data = data;
  }

  close(): void {
    void this.#client.pool
      .request(this.#client, this.#name, () => this.#image.watchers.delete(this.#client))
      .catch(() => undefined);
  }

  // The pool never fills up, and its images have no locks.
  requireSpace(): void {}

  requireUnlocked(): this {
    return this;
  }

  lock(): this {
    return this;
  }

  unlock(): void {}
}
