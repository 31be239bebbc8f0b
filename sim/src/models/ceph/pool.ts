/**
 * The objects, images and blocklist of a Ceph cluster's pool, and the requests that wait for its OSDs. Images have no
 * exclusive lock, so that only Quorate keeps an old guest from writing.
 */

import { getCurrentProcess, type Process } from '../../kernel/host';
import { canConnect, canSend, drawLatencyMs } from '../../kernel/network';
import { schedule, world } from '../../kernel/world';
import type { DiskData } from '../qemu/images';
import { type CephCluster, carriesData, isRunning, type Osd } from './cluster';

/** One connection to Ceph. Its watches last until `WATCH_TIMEOUT_MS` after `heardAtMs`. */
export type Client = {
  readonly pool: Pool;
  readonly process: Process;
  readonly address: string;
  /** Null for the administrator. The client keeps its access if the user is deleted. */
  readonly login: { readonly user: string; readonly key: string } | null;
  isClosed: boolean;
  heardAtMs: number;
};
export type RbdImage = { data: DiskData; readonly watchers: Set<Client> };
type RadosObject = { readonly version: number; readonly text: string; readonly keys: readonly string[] };

type Request = {
  readonly client: Client;
  readonly name: string;
  /** Executes the request, and returns the function that passes its result to the client. */
  readonly execute: () => () => void;
  readonly bootCount: number;
  readonly createdAtMs: number;
  reply?: () => void;
  /** The OSD to which the client last sent the request. */
  target?: Process | undefined;
  arrivedAtMs?: number | undefined;
  /** The OSD to which the primary retransmits the request. */
  replica?: Osd | undefined;
  retryAtMs: number;
  backoffMs: number;
};

/** The error numbers that the models report, with the texts of the C library. */
const ERRORS = {
  ENOENT: [2, 'No such file or directory'],
  EACCES: [13, 'Permission denied'],
  EBUSY: [16, 'Device or resource busy'],
  EEXIST: [17, 'File exists'],
  ESHUTDOWN: [108, 'Cannot send after transport endpoint shutdown'],
  ETIMEDOUT: [110, 'Connection timed out'],
} as const;

/** The failure of a request. `message` has the format of Ceph's Python modules, and `step` says what has failed. */
export class CephError extends Error {
  readonly errno: number;
  readonly step: string;
  readonly reason: string;

  constructor(code: keyof typeof ERRORS, step: string) {
    const [errno, reason] = ERRORS[code];
    super(`[errno ${errno}] ${reason} (${step})`);
    this.errno = errno;
    this.step = step;
    this.reason = reason;
  }
}

const WATCH_TIMEOUT_MS = 30_000;
const POLL_MS = 100;
/** TCP's backoff, which `ms_connection_idle_timeout` limits. */
const BACKOFF_MS = { min: 200, max: 10_000 };
/** For this long, the kernel still sends a request whose connection was closed. */
const ORPHAN_MS = 20_000;

/** A request no longer waits for an OSD that is marked as down. */
const isBackingOff = ({ replica, retryAtMs }: Request): boolean => world.nowMs < retryAtMs && replica?.isUp !== false;

const pools = new WeakMap<CephCluster, Pool>();

export const getPool = (ceph: CephCluster): Pool => pools.get(ceph) ?? new Pool(ceph);

export class Pool {
  readonly ceph: CephCluster;
  readonly objects = new Map<string, RadosObject>();
  readonly images = new Map<string, RbdImage>();
  /** When the entry of each address expires. */
  readonly blocklist = new Map<string, number>();
  #requests: Request[] = [];
  #isPolling = false;
  #lastNonce = 0;
  #lastVersion = 0;

  constructor(ceph: CephCluster) {
    this.ceph = ceph;
    pools.set(ceph, this);
    this.#renewWatches();
  }

  /** Creates a client for the current process. */
  createClient(login: Client['login']): Client {
    const process = getCurrentProcess();
    return {
      pool: this,
      login,
      process,
      address: `${process.host.storageAddress}:0/${++this.#lastNonce}`,
      isClosed: false,
      heardAtMs: world.nowMs,
    };
  }

  /**
   * Runs `apply` when the OSDs of an object or image execute the request, which can be after the client has given up or
   * exited. `apply` runs outside the client's process. Rejects with a `CephError` if the client is blocklisted.
   */
  request<T>(client: Client, name: string, apply: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const execute = (): (() => void) => {
        if (this.#isBlocklisted(client)) return () => reject(new CephError('ESHUTDOWN', 'request failed'));
        const result = apply();
        return () => resolve(result);
      };
      const { host } = client.process;
      const timing = { createdAtMs: world.nowMs, retryAtMs: 0, backoffMs: BACKOFF_MS.min };
      const request: Request = { client, name, execute, bootCount: host.bootCount, ...timing };
      const latencyMs = drawLatencyMs(host, this.ceph.locate(name).primary?.host ?? host, 'storage');
      schedule(latencyMs, () => this.#serve([request]), world.root);
    });
  }

  change(name: string, changes: Partial<RadosObject>): number {
    const version = ++this.#lastVersion;
    this.objects.set(name, { text: '', keys: [], ...this.objects.get(name), ...changes, version });
    return version;
  }

  /** Returns the new version, or null if the object has another version. A missing object has the version 0. */
  writeIf(name: string, version: number, text: string): number | null {
    return (this.objects.get(name)?.version ?? 0) === version ? this.change(name, { text }) : null;
  }

  listWatchers(name: string): string[] {
    return [...(this.images.get(name)?.watchers ?? [])]
      .filter((client) => !this.#isBlocklisted(client) && this.#isWatching(client, name))
      .map(({ address }) => address);
  }

  #isBlocklisted({ address }: Client): boolean {
    return world.nowMs < (this.blocklist.get(address) ?? 0);
  }

  /** A client that continues after a pause watches again. No watch expires while its OSDs are inactive. */
  #isWatching(client: Client, name: string): boolean {
    const { primary, isActive } = this.ceph.locate(name);
    const isRecent = world.nowMs - client.heardAtMs < WATCH_TIMEOUT_MS;
    const isHeard = isRunning(client.process) && primary && canConnect(client.process.host, primary.host, 'storage');
    if (isActive ? isHeard : isRecent) client.heardAtMs = world.nowMs;
    return isRecent || client.heardAtMs === world.nowMs;
  }

  #renewWatches(): void {
    schedule(1_000, () => this.#renewWatches(), world.root);
    for (const [name, { watchers }] of this.images)
      for (const client of watchers)
        if (!this.#isWatching(client, name) && client.process.exit) watchers.delete(client);
  }

  #serve(added: readonly Request[]): void {
    this.#requests = [...this.#requests, ...added].filter((request) => !this.#advance(request));
    if (this.#isPolling || this.#requests.length === 0) return;
    this.#isPolling = true;
    const poll = (): void => {
      this.#isPolling = false;
      this.#serve([]);
    };
    schedule(POLL_MS, poll, world.root);
  }

  /** Returns true if the request is finished or lost. */
  #advance(request: Request): boolean {
    const { process, isClosed } = request.client;
    const { host } = process;
    const isGone = isClosed || process.exit !== null;
    const { primary, isActive, unreachable, latencyMs } = this.ceph.locate(request.name);
    if (primary !== request.target && (request.target === undefined || !isGone)) {
      if (process.freezeCount > 0 && request.target !== undefined) return false;
      Object.assign(request, { target: primary, arrivedAtMs: undefined, retryAtMs: 0, backoffMs: BACKOFF_MS.min });
    }
    const isOrphanLost = host.bootCount !== request.bootCount || world.nowMs - request.createdAtMs > ORPHAN_MS;
    if (isGone && (request.reply || primary !== request.target || (!request.arrivedAtMs && isOrphanLost))) return true;
    if (primary === undefined || isBackingOff(request)) return false;
    if (canSend(host, primary.host, 'storage')) request.arrivedAtMs ??= world.nowMs;
    if (isActive && world.nowMs >= (request.arrivedAtMs ?? Number.NaN) + latencyMs) request.reply ??= request.execute();
    // A write waits for the primary's next retransmission, so it waits for longer than a short outage lasts.
    request.replica = unreachable[0];
    if (request.arrivedAtMs && request.reply === undefined && request.replica === undefined) return false;
    // The pool's ping is small enough for a link that stalls the guests.
    const isPassing =
      request.name === 'rbd_directory' ? canConnect(host, primary.host, 'storage') : carriesData(host, primary.host);
    if (request.reply !== undefined && isPassing) {
      const delayMs = world.random.between(0.5, 3) + drawLatencyMs(primary.host, host, 'storage');
      if (!isGone) schedule(delayMs, request.reply, process);
      return true;
    }
    request.retryAtMs = world.nowMs + request.backoffMs;
    request.backoffMs = Math.min(2 * request.backoffMs, BACKOFF_MS.max);
    return false;
  }
}
