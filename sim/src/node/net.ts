/** Replaces the sockets of `node:net`. The real HTTP client and server of Node.js run on top of them. */
import type { EventEmitter } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import { Duplex } from 'node:stream';
import { createInode, findEntry } from '../kernel/files';
import { getCurrentProcess, type Host, hosts, type Process } from '../kernel/host';
import { canConnect, drawLatencyMs, Endpoint, isPortCut, type Packet } from '../kernel/network';
import { systemError } from '../kernel/system-error';
import type { Inode } from '../kernel/volume';
import { schedule } from '../kernel/world';
import { resolveName } from './system';
import { replace } from './unmodeled';

export type Address = {
  readonly host?: string;
  readonly port?: number | string;
  readonly path?: string | null;
  readonly socketPath?: string;
  readonly timeout?: number;
  readonly signal?: AbortSignal;
};
type Server = EventEmitter & { readonly allowHalfOpen?: boolean };
type Listener = {
  readonly server: Server;
  readonly process: Process;
  readonly address: string | net.AddressInfo;
  readonly connections: Set<Socket>;
  readonly stop: () => void;
};

/** With the default `tcp_syn_retries`, the last attempt to connect waits this long. */
const LAST_SYN_TIMEOUT_MS = 64_000;
const ANY_ADDRESS = '0.0.0.0';

/** The listeners by their socket file, or by their host, address and port. */
const listeners = new Map<Inode | string, Listener>();
const listenersByServer = new WeakMap<Server, Listener>();
let portCount = 0;
let inodeCount = 0;

const nextEphemeralPort = (): number => 32_768 + (portCount++ % 28_000);

export class Socket extends Duplex {
  readonly process: Process;
  readonly endpoint: Endpoint;
  connecting = false;
  /** True once TLS runs on this socket. */
  encrypted = false;
  timeout: number | undefined;
  localAddress: string | undefined;
  localPort: number | undefined;
  remoteAddress: string | undefined;
  remotePort: number | undefined;
  /** The writes that wait for the connection or for its TLS handshake, or null if the socket can send. */
  heldPackets: Packet[] | null = [];
  #idleTimer: NodeJS.Timeout | undefined;
  #hasPeerEnded = false;

  constructor({ allowHalfOpen = false, process = getCurrentProcess(), handle = {} } = {}) {
    super({ allowHalfOpen });
    Object.assign(handle, { socket: this });
    this.process = process;
    this.endpoint = new Endpoint(process, (packet) => this.#receive(packet));
  }

  /** Identifies the connection for `descriptors.ts`. Node.js's HTTP code calls the functions. */
  get _handle() {
    return this.destroyed ? null : { socket: this, readStart: () => 0, readStop: () => 0, getAsyncId: () => 0 };
  }

  /** Accepts the arguments of `net.connect`. */
  connect(...args: unknown[]): this {
    const address = toAddress(args);
    const onConnect = args.at(-1);
    if (typeof onConnect === 'function') this.once('connect', onConnect as () => void);
    if (address.timeout) this.setTimeout(address.timeout);
    address.signal?.addEventListener('abort', () => this.destroy(address.signal?.reason), { once: true });
    this.connecting = true;
    const path = address.socketPath ?? (address.port ? null : address.path);
    if (path) this.#connectToFile(path);
    else this.#connectToPort(address, 1_000);
    return this;
  }

  /** Sends an object, which the peer emits as the event `message`. Only models use this. */
  sendMessage(message: unknown): void {
    this.#send({ message });
  }

  /** Sends the held packets, and holds no further ones. */
  release(): void {
    for (const packet of this.heldPackets ?? []) this.endpoint.send(packet);
    this.heldPackets = null;
  }

  setTimeout(timeoutMs: number, onTimeout?: () => void): this {
    clearTimeout(this.#idleTimer);
    this.timeout = timeoutMs;
    this.#idleTimer = timeoutMs > 0 && !this.destroyed ? setTimeout(() => this.emit('timeout'), timeoutMs) : undefined;
    if (onTimeout !== undefined) this[timeoutMs > 0 ? 'once' : 'off']('timeout', onTimeout);
    return this;
  }

  setKeepAlive(isEnabled = false, delayMs = 0): this {
    this.endpoint.setKeepAlive(isEnabled ? delayMs : 0);
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  address(): Partial<net.AddressInfo> {
    return { address: this.localAddress, family: 'IPv4', port: this.localPort };
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#send(Buffer.from(chunk));
    done();
  }

  override _writev(chunks: { readonly chunk: Buffer }[], done: () => void): void {
    this.#send(Buffer.concat(chunks.map(({ chunk }) => chunk)));
    done();
  }

  override _final(done: () => void): void {
    this.#send('end');
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.#idleTimer);
    this.connecting = false;
    this.endpoint.close();
    done(error);
  }

  #send(packet: Packet): void {
    this.#idleTimer?.refresh();
    if (this.heldPackets === null) this.endpoint.send(packet);
    else this.heldPackets.push(packet);
  }

  #receive(packet: Packet): void {
    this.#idleTimer?.refresh();
    if (packet === 'reset' || packet === 'timeout')
      this.destroy(systemError(packet === 'reset' ? 'ECONNRESET' : 'ETIMEDOUT', 'read'));
    else if (this.#hasPeerEnded) return;
    else if (packet === 'end') {
      this.#hasPeerEnded = true;
      this.push(null);
      this.read(0);
    } else if (Buffer.isBuffer(packet)) this.push(packet);
    else this.emit('message', packet.message);
  }

  #connectToFile(path: string): void {
    try {
      const { inode } = findEntry(path, 'connect');
      if (inode === undefined) throw systemError('ENOENT', 'connect', path);
      schedule(0.05, () => this.#establish(listeners.get(inode)));
    } catch (error) {
      schedule(0, () => this.destroy(error as Error));
    }
  }

  #connectToPort(target: Address, retryMs: number): void {
    const from = this.process.host;
    const remoteAddress = resolveName(target.host ?? 'localhost');
    const isLoopback = remoteAddress?.startsWith('127.');
    const onStorage = [...hosts.values()].find(({ storageAddress }) => storageAddress === remoteAddress);
    const to = isLoopback ? from : (onStorage ?? hosts.get(remoteAddress ?? ''));
    const remotePort = Number(target.port);
    const attempt = (): void => {
      if (remoteAddress === undefined) this.destroy(systemError('ENOTFOUND', 'getaddrinfo', target.host));
      else if (to !== undefined && canConnect(from, to, onStorage && 'storage') && !isPortCut(from, to, remotePort)) {
        const localAddress = isLoopback ? '127.0.0.1' : from.address;
        Object.assign(this, { localAddress, localPort: nextEphemeralPort(), remoteAddress, remotePort });
        this.#establish(findListener(to, remoteAddress, remotePort));
      } else if (retryMs > LAST_SYN_TIMEOUT_MS) this.destroy(systemError('ETIMEDOUT', 'connect'));
      else schedule(retryMs, () => this.destroyed || this.#connectToPort(target, 2 * retryMs));
    };
    schedule(to === undefined ? 0 : drawLatencyMs(from, to) + drawLatencyMs(to, from), attempt);
  }

  /** Makes a TCP connection visible in /proc. */
  #publishAddresses(): void {
    const { localAddress, localPort, remoteAddress, remotePort } = this;
    if (!localAddress || !localPort || !remoteAddress || !remotePort) return;
    const local = { address: localAddress, port: localPort };
    this.endpoint.tcp = { local, remote: { address: remoteAddress, port: remotePort }, inode: ++inodeCount };
  }

  /** The kernel accepts a connection even if the server's process is frozen. */
  #establish(listener: Listener | undefined): void {
    if (listener === undefined) this.destroy(systemError('ECONNREFUSED', 'connect'));
    if (listener === undefined || this.destroyed) return;
    const { server, process, connections } = listener;
    const accepted = Object.assign(new Socket({ allowHalfOpen: server.allowHalfOpen, process }), {
      server,
      localAddress: this.remoteAddress,
      localPort: this.remotePort,
      remoteAddress: this.localAddress,
      remotePort: this.localPort,
      heldPackets: null,
    });
    Object.assign(accepted.endpoint, { peer: this.endpoint, isTcpServer: this.remotePort !== undefined });
    this.endpoint.peer = accepted.endpoint;
    for (const socket of [this, accepted]) socket.#publishAddresses();
    const accept = (): void => {
      if (listenersByServer.get(server) !== listener) accepted.endpoint.close('reset');
      else {
        connections.add(accepted.once('close', () => connections.delete(accepted)));
        server.emit('connection', accepted);
      }
    };
    schedule(0, accept, process);
    this.connecting = false;
    if (!this.encrypted) this.release();
    this.emit('connect');
  }
}

const findListener = (host: Host, address: string, port: number): Listener | undefined =>
  listeners.get(`${host.name} ${address}:${port}`) ?? listeners.get(`${host.name} ${ANY_ADDRESS}:${port}`);

/** Converts the arguments of `connect` and `listen`: options, a path, or a port and a host. */
export const toAddress = ([first, second]: readonly unknown[]): Address => {
  if (typeof first === 'object') return first as Address;
  if (typeof first === 'string') return { path: first };
  return { port: first as number, host: typeof second === 'string' ? second : undefined };
};

/** Reserves an address, and returns its key in `listeners`. Throws like bind(2). */
const bind = ({ path, host: name, port }: Address): { key: Inode | string; address: Listener['address'] } => {
  const { host } = getCurrentProcess();
  if (path) {
    const entry = findEntry(path, 'listen');
    if (entry.inode !== undefined) throw systemError('EADDRINUSE', 'listen', path);
    return { key: createInode(entry, 'socket', 0o777), address: entry.path };
  }
  const address = name === undefined || name === '::' ? ANY_ADDRESS : (resolveName(name) ?? '');
  if (![ANY_ADDRESS, host.address].includes(address) && !address.startsWith('127.'))
    throw systemError('EADDRNOTAVAIL', 'listen');
  const number = Number(port) || nextEphemeralPort();
  const conflicts = address === ANY_ADDRESS ? [host.address, '127.0.0.1'] : [address];
  if (conflicts.some((other) => findListener(host, other, number))) throw systemError('EADDRINUSE', 'listen');
  return { key: `${host.name} ${address}:${number}`, address: { address, family: 'IPv4', port: number } };
};

const serverMethods = {
  listen(this: Server, ...args: unknown[]): Server {
    const onListening = args.at(-1);
    if (typeof onListening === 'function') this.once('listening', onListening as () => void);
    try {
      const { key, address } = bind(toAddress(args));
      const process = getCurrentProcess();
      const stop = (): void => {
        listeners.delete(key);
        listenersByServer.delete(this);
        process.exitHandlers.delete(stop);
      };
      const listener = { server: this, process, address, connections: new Set<Socket>(), stop };
      listeners.set(key, listener);
      listenersByServer.set(this, listener);
      process.exitHandlers.add(stop);
      // An HTTP server checks the age of its requests with a real timer, which must never fire.
      Object.assign(this, { connectionsCheckingInterval: 2 ** 30 });
      schedule(0, () => this.emit('listening'));
    } catch (error) {
      schedule(0, () => this.emit('error', error));
    }
    return this;
  },
  close(this: Server, onClose?: () => void): Server {
    const listener = listenersByServer.get(this);
    listener?.stop();
    if (typeof listener?.address === 'string') removeSocketFile(listener.address);
    if (onClose !== undefined) this.once('close', onClose);
    const closeWhenIdle = (): void => {
      const [connection] = listener?.connections ?? [];
      if (connection === undefined) schedule(0, () => this.emit('close'));
      else connection.once('close', closeWhenIdle);
    };
    closeWhenIdle();
    return this;
  },
  address(this: Server): Listener['address'] | null {
    return listenersByServer.get(this)?.address ?? null;
  },
};

const removeSocketFile = (path: string): void => {
  try {
    const { directory, name, inode } = findEntry(path, 'unlink');
    if (inode !== undefined) directory.volume.setEntry(directory, name, undefined);
  } catch {
    // The directory was removed first.
  }
};

/** Opens a connection. Accepts the arguments of `net.connect`. */
export const connect = (...args: unknown[]): Socket =>
  new Socket({ allowHalfOpen: (args[0] as { allowHalfOpen?: boolean }).allowHalfOpen }).connect(...args);

export const installSockets = (): void => {
  replace(net, { Socket, connect, createConnection: connect });
  replace(http.Agent.prototype, { createConnection: (options: Address) => connect(options) });
  replace(net.Server.prototype, serverMethods);
  Object.defineProperty(net.Server.prototype, 'listening', {
    get(this: Server) {
      return listenersByServer.has(this);
    },
  });
};
