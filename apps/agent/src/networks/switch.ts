/**
 * The virtual switch for a node's NAT networks, which runs as a separate process. Each QEMU listens on two sockets per
 * NIC: one leads to the guest, and the other to that QEMU's NAT backend (`translator` in the stored files). Only the
 * switch connects the two. The switch holds no important state, so a restart costs the guests only a few frames.
 *
 * The switch parses what guests send, so it changes to an unprivileged user before it reads a frame. That user cannot
 * resolve absolute paths into the data directory. The switch therefore uses only paths relative to its working
 * directory.
 */
import { closeSync, constants, existsSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { basename } from 'node:path';
import type { GuestFilter } from '@quorate/core/compute/network-rules';
import { type DhcpOptions, isDhcpReply, withDhcpOptions } from './dhcp-options';
import { getForwardedUdpPort, type Nic, routeFrame } from './frames';

/**
 * The files in the switch's working directory. `cards` holds one file of NICs per VM, and `ports` holds the socket
 * links.
 */
export const SWITCH_FILES = {
  cards: 'cards',
  ports: 'ports',
  filter: 'filter.json',
  socket: 'switch.sock',
  program: 'switch.mjs',
  log: 'switch.log',
} as const;

/**
 * The configuration of one switch port. The agent stores a list of plugs for each VM in `cards`. `sockets` holds
 * absolute paths.
 */
export type Plug = Pick<Nic, 'address' | 'base' | 'top' | 'gateway' | 'dns'> & {
  readonly vm: string;
  readonly network: string;
  readonly mac: string;
  readonly sockets: { readonly guest: string; readonly translator: string };
  readonly dhcp?: DhcpOptions;
};

/**
 * Returns the hard link, relative to the switch's directory, through which the switch reaches one of a plug's sockets.
 */
export const socketLinkPath = ({ vm }: Pick<Plug, 'vm'>, socket: string): string =>
  `${SWITCH_FILES.ports}/${vm}-${basename(socket)}`;

/** The limit on bytes queued for a paused or slow guest. Further frames are dropped, as in a physical network. */
const MAX_QUEUED_BYTES = 2 ** 20;
/** The largest frame that QEMU sends. */
const MAX_FRAME_BYTES = 69_632;
/** How long a guest may reply to a forwarded UDP datagram. */
const UDP_REPLY_WINDOW_MS = 240_000;
/** The switch exits after this long without a connected VM. */
const IDLE_TIMEOUT_MS = 30_000;
const O_PATH = 0x20_0000;

/**
 * Connects to a Unix socket whose path may be of any length. Does not follow a symbolic link, which a QEMU could have
 * put in the socket's place. Throws if the path does not exist.
 */
export const connectNoFollow = (path: string): Socket => {
  const fd = openSync(path, O_PATH | constants.O_NOFOLLOW);
  return connect(`/proc/self/fd/${fd}`).once('close', () => closeSync(fd));
};

/**
 * Keeps a connection open to a QEMU socket, and reconnects with backoff. Each frame on the socket has a 4-byte length
 * prefix, which `onFrame` and `send` include.
 */
const startConnection = (
  path: string,
  handlers: { readonly onFrame: (framed: Buffer) => void; readonly onDisconnect: () => void },
) => {
  let socket: Socket | null = null;
  let isUp = false;
  let isClosed = false;
  let delayMs = 10;
  const scheduleReconnect = (): void => {
    delayMs = Math.min(delayMs * 1.5, 1_000);
    setTimeout(open, delayMs);
  };
  const open = (): void => {
    if (isClosed) return;
    try {
      socket = connectNoFollow(path);
    } catch {
      scheduleReconnect();
      return;
    }
    let buffered: Buffer = Buffer.alloc(0);
    socket.on('error', () => undefined);
    socket.once('connect', () => {
      isUp = true;
    });
    socket.on('data', (chunk: Buffer) => {
      delayMs = 10;
      buffered = buffered.length === 0 ? chunk : Buffer.concat([buffered, chunk]);
      while (buffered.length >= 4) {
        const end = 4 + buffered.readUInt32BE(0);
        if (end > MAX_FRAME_BYTES + 4) socket?.destroy();
        if (end > buffered.length) return;
        handlers.onFrame(buffered.subarray(0, end));
        buffered = buffered.subarray(end);
      }
    });
    socket.once('close', () => {
      const wasUp = isUp;
      isUp = false;
      scheduleReconnect();
      if (wasUp) handlers.onDisconnect();
    });
  };
  const queued: Buffer[] = [];
  /**
   * Sends all frames that were queued in this tick in one write. The frames are copied, because a small waiting frame
   * would otherwise keep its entire read buffer in memory.
   */
  const flush = (): void => {
    const bytes = Buffer.allocUnsafeSlow(queued.reduce((sum, { length }) => sum + length, 0));
    queued.splice(0).reduce((offset, framed) => offset + framed.copy(bytes, offset), 0);
    socket?.write(bytes);
  };
  open();
  return {
    isUp: () => isUp,
    send: (framed: Buffer): boolean => {
      if (socket === null || !isUp || socket.writableLength > MAX_QUEUED_BYTES) return false;
      if (queued.push(framed) === 1) process.nextTick(flush);
      return true;
    },
    end: (): void => {
      isClosed = true;
      socket?.destroy();
    },
  };
};

/** Connects to both sockets of a NIC, and forwards frames as `routeFrame` decides. */
const startPort = (
  plug: Plug,
  handlers: { readonly sendToNeighbors: (framed: Buffer) => void; readonly onDisconnect: () => void },
) => {
  const forwardedAtMs = new Map<number, number>();
  const wasForwardedFrom = (port: number) =>
    performance.now() - (forwardedAtMs.get(port) ?? Number.NEGATIVE_INFINITY) < UDP_REPLY_WINDOW_MS;
  const nic: Nic = { ...plug, mac: Buffer.from(plug.mac.replaceAll(':', ''), 'hex'), wasForwardedFrom, filter: null };
  const counters = { receivedBytes: 0, sentBytes: 0 };
  const deliver = (framed: Buffer): void => {
    if (guest.send(framed)) counters.receivedBytes += framed.length - 4;
  };
  const guest = startConnection(socketLinkPath(plug, plug.sockets.guest), {
    onDisconnect: handlers.onDisconnect,
    onFrame: (framed) => {
      counters.sentBytes += framed.length - 4;
      const route = routeFrame(framed.subarray(4), nic);
      if (route === 'out') natBackend.send(framed);
      if (route === 'neighbors') handlers.sendToNeighbors(framed);
    },
  });
  const natBackend = startConnection(socketLinkPath(plug, plug.sockets.translator), {
    onDisconnect: () => undefined,
    onFrame: (framed) => {
      const port = getForwardedUdpPort(framed.subarray(4), nic);
      if (port !== null) forwardedAtMs.set(port, performance.now());
      if (plug.dhcp === undefined || !isDhcpReply(framed.subarray(4), plug.gateway)) return deliver(framed);
      const reply = withDhcpOptions(framed.subarray(4), plug.dhcp);
      const length = Buffer.alloc(4);
      length.writeUInt32BE(reply.length);
      deliver(Buffer.concat([length, reply]));
    },
  });
  const close = (): void => {
    guest.end();
    natBackend.end();
  };
  return { plug, nic, mac: nic.mac, counters, deliver, isUp: guest.isUp, close };
};

/**
 * Reads the plugs whose sockets are linked. The key is a plug's JSON text, so a changed plug counts as a new one.
 * Returns null if the directory was deleted, which means that the switch is no longer needed.
 */
const readPlugs = (): Map<string, Plug> | null => {
  const readPlugFile = (name: string): Plug[] => {
    try {
      return JSON.parse(readFileSync(`${SWITCH_FILES.cards}/${name}`, 'utf8')).plugs;
    } catch {
      // The file was just removed, or was truncated by a power failure.
      return [];
    }
  };
  try {
    const names = readdirSync(SWITCH_FILES.cards).filter((name) => name.endsWith('.json'));
    const isLinked = (plug: Plug) =>
      Object.values(plug.sockets).every((socket) => existsSync(socketLinkPath(plug, socket)));
    return new Map(
      names
        .flatMap(readPlugFile)
        .filter(isLinked)
        .map((plug) => [JSON.stringify(plug), plug]),
    );
  } catch {
    return null;
  }
};

/** Returns null if the file is missing or corrupt. */
const readFilter = (): GuestFilter | null => {
  try {
    const filter: GuestFilter = JSON.parse(readFileSync(SWITCH_FILES.filter, 'utf8'));
    return Array.isArray(filter.blocked) && Array.isArray(filter.networks) ? filter : null;
  } catch {
    return null;
  }
};

/**
 * Runs the switch, which accepts two commands on its control socket. `look` reloads the NICs and the filter, and
 * responds with the switch's PID and the traffic counters. `end` stops the switch.
 *
 * @param uid - The user to change to, or null to keep the current user.
 */
export const runSwitch = (uid: number | null, exit: () => void): void => {
  const ports = new Map<string, ReturnType<typeof startPort>>();
  const reload = (): void => {
    const plugs = readPlugs();
    if (plugs === null) exit();
    for (const [key, port] of ports) if (!plugs?.has(key) && ports.delete(key)) port.close();
    for (const [key, plug] of plugs ?? [])
      if (!ports.has(key))
        ports.set(
          key,
          startPort(plug, { onDisconnect: reload, sendToNeighbors: (framed) => sendToNeighbors(plug, framed) }),
        );
    const filter = readFilter();
    for (const { nic, plug } of ports.values())
      nic.filter = filter && {
        blocked: filter.blocked,
        rules: filter.networks.find(({ network }) => network === plug.network)?.rules ?? [],
      };
    idleTimer.refresh();
  };
  const sendToNeighbors = (from: Plug, framed: Buffer): void => {
    const isFlooded = isMulticast(framed);
    for (const { plug, mac, deliver } of ports.values())
      if (plug !== from && plug.network === from.network && (isFlooded || mac.compare(framed, 4, 10) === 0))
        deliver(framed);
  };
  const idleTimer = setTimeout(
    () => ([...ports.values()].some(({ isUp }) => isUp()) ? idleTimer.refresh() : exit()),
    IDLE_TIMEOUT_MS,
  );
  createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (command) => {
      if (command.toString() === 'end') exit();
      reload();
      socket.end(
        JSON.stringify({
          pid: process.pid,
          ports: [...ports.values()].map(({ plug, counters }) => ({ vm: plug.vm, ...counters })),
        }),
      );
    });
  }).listen(SWITCH_FILES.socket);
  if (uid !== null) becomeUser(uid);
  reload();
};

/** Throws if the change fails, so that the switch never continues as root. */
const becomeUser = (uid: number): void => {
  process.setgroups?.([]);
  process.setgid?.(uid);
  process.setuid?.(uid);
};

/**
 * The destination MAC address follows the 4-byte length prefix. Its lowest bit marks multicast and broadcast frames.
 */
const isMulticast = (framed: Buffer): boolean => (framed.readUInt8(4) & 1) === 1;
