/**
 * The switch of a node's nat networks, in a process of its own. Each QEMU listens on two sockets for a card: one leads to the guest, one to that QEMU's own
 * address translator, and nothing joins them but this. It keeps nothing that matters: killed and begun again, it costs the guests a few frames.
 *
 * The switch parses what guests send, so it changes to an unprivileged user before it reads a frame. That user cannot resolve
 * absolute paths into the data directory. The switch therefore uses only paths relative to its working directory.
 */
import { closeSync, constants, existsSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { basename } from 'node:path';
import type { GuestFilter } from '@quorate/core/compute/network-rules';
import { askingPortOf, type Card, wayOf } from './frames';

/** In the directory of networks, which is the switch's working directory. */
export const SWITCH_FILES = {
  cards: 'cards',
  ports: 'ports',
  filter: 'filter.json',
  socket: 'switch.sock',
  program: 'switch.mjs',
  log: 'switch.log',
} as const;

/** What the agent leaves in `cards`, a list for each machine. `sockets`: absolute paths. */
export type Plug = Pick<Card, 'address' | 'base' | 'top' | 'gateway' | 'dns'> & {
  readonly vm: string;
  readonly network: string;
  readonly mac: string;
  readonly sockets: { readonly guest: string; readonly translator: string };
};

/** The hard link, relative to the switch's directory, through which the switch reaches one of a plug's sockets. */
export const linkOf = ({ vm }: Pick<Plug, 'vm'>, socket: string): string =>
  `${SWITCH_FILES.ports}/${vm}-${basename(socket)}`;

/** What is waiting for a guest that is paused, or slow; more is dropped, as a cable would. */
const MOST_WAITING_BYTES = 2 ** 20;
/** QEMU sends none that is longer. */
const MOST_FRAME_BYTES = 69_632;
const ASKED_MS = 240_000;
/** Without any machine it ends after this. */
const IDLE_MS = 30_000;
const O_PATH = 0x20_0000;

/** However long its path is; and not through a link, which a QEMU could have put in its place. Throws when there is nothing. */
export const dial = (path: string): Socket => {
  const fd = openSync(path, O_PATH | constants.O_NOFOLLOW);
  return connect(`/proc/self/fd/${fd}`).once('close', () => closeSync(fd));
};

/** Keeps a connection to a socket of QEMU, where each frame follows its length in four bytes. Frames are passed with that length. */
const startCable = (path: string, on: { readonly frame: (framed: Buffer) => void; readonly lost: () => void }) => {
  let socket: Socket | null = null;
  let isUp = false;
  let isEnded = false;
  let pauseMs = 10;
  const again = (): void => {
    pauseMs = Math.min(pauseMs * 1.5, 1_000);
    setTimeout(begin, pauseMs);
  };
  const begin = (): void => {
    if (isEnded) return;
    try {
      socket = dial(path);
    } catch {
      again();
      return;
    }
    let rest: Buffer = Buffer.alloc(0);
    socket.on('error', () => undefined);
    socket.once('connect', () => {
      isUp = true;
    });
    socket.on('data', (chunk: Buffer) => {
      pauseMs = 10;
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      while (rest.length >= 4) {
        const end = 4 + rest.readUInt32BE(0);
        if (end > MOST_FRAME_BYTES + 4) socket?.destroy();
        if (end > rest.length) return;
        on.frame(rest.subarray(0, end));
        rest = rest.subarray(end);
      }
    });
    socket.once('close', () => {
      const wasUp = isUp;
      isUp = false;
      again();
      if (wasUp) on.lost();
    });
  };
  const due: Buffer[] = [];
  /** All that came in one read leaves in one write; as a copy, or a small frame that has to wait would hold all of its read in memory. */
  const flush = (): void => {
    const bytes = Buffer.allocUnsafeSlow(due.reduce((sum, { length }) => sum + length, 0));
    due.splice(0).reduce((at, framed) => at + framed.copy(bytes, at), 0);
    socket?.write(bytes);
  };
  begin();
  return {
    isUp: () => isUp,
    send: (framed: Buffer): boolean => {
      if (socket === null || !isUp || socket.writableLength > MOST_WAITING_BYTES) return false;
      if (due.push(framed) === 1) process.nextTick(flush);
      return true;
    },
    end: (): void => {
      isEnded = true;
      socket?.destroy();
    },
  };
};

const startPort = (plug: Plug, on: { readonly toNeighbours: (framed: Buffer) => void; readonly lost: () => void }) => {
  const askedAt = new Map<number, number>();
  const wasAskedFrom = (port: number) => performance.now() - (askedAt.get(port) ?? Number.NEGATIVE_INFINITY) < ASKED_MS;
  const card: Card = { ...plug, mac: Buffer.from(plug.mac.replaceAll(':', ''), 'hex'), wasAskedFrom, filter: null };
  const counted = { receivedBytes: 0, sentBytes: 0 };
  const deliver = (framed: Buffer): void => {
    if (guest.send(framed)) counted.receivedBytes += framed.length - 4;
  };
  const guest = startCable(linkOf(plug, plug.sockets.guest), {
    lost: on.lost,
    frame: (framed) => {
      counted.sentBytes += framed.length - 4;
      const way = wayOf(framed.subarray(4), card);
      if (way === 'out') translator.send(framed);
      if (way === 'neighbours') on.toNeighbours(framed);
    },
  });
  const translator = startCable(linkOf(plug, plug.sockets.translator), {
    lost: () => undefined,
    frame: (framed) => {
      const port = askingPortOf(framed.subarray(4), card);
      if (port !== null) askedAt.set(port, performance.now());
      deliver(framed);
    },
  });
  const end = (): void => {
    guest.end();
    translator.end();
  };
  return { plug, card, mac: card.mac, counted, deliver, isUp: guest.isUp, end };
};

/** By the text of each, so that one that changed is another. Null: the directory is gone, and with it whoever needed a switch. */
const readPlugs = (): Map<string, Plug> | null => {
  const plugsIn = (name: string): Plug[] => {
    try {
      return JSON.parse(readFileSync(`${SWITCH_FILES.cards}/${name}`, 'utf8')).plugs;
    } catch {
      // Removed since, or cut short by a loss of power.
      return [];
    }
  };
  try {
    const names = readdirSync(SWITCH_FILES.cards).filter((name) => name.endsWith('.json'));
    const isLinked = (plug: Plug) => Object.values(plug.sockets).every((socket) => existsSync(linkOf(plug, socket)));
    return new Map(
      names
        .flatMap(plugsIn)
        .filter(isLinked)
        .map((plug) => [JSON.stringify(plug), plug]),
    );
  } catch {
    return null;
  }
};

/** Null if the file is missing or damaged. */
const readFilter = (): GuestFilter | null => {
  try {
    const filter: GuestFilter = JSON.parse(readFileSync(SWITCH_FILES.filter, 'utf8'));
    return Array.isArray(filter.blocked) && Array.isArray(filter.networks) ? filter : null;
  } catch {
    return null;
  }
};

/** Whoever sends "look" to its socket has it read the cards and the filter again, and is told its pid and their counters; "end" ends it. `uid` null keeps the current user. */
export const runSwitch = (uid: number | null, exit: () => void): void => {
  const ports = new Map<string, ReturnType<typeof startPort>>();
  const look = (): void => {
    const plugs = readPlugs();
    if (plugs === null) exit();
    for (const [key, port] of ports) if (!plugs?.has(key) && ports.delete(key)) port.end();
    for (const [key, plug] of plugs ?? [])
      if (!ports.has(key))
        ports.set(key, startPort(plug, { lost: look, toNeighbours: (framed) => spread(plug, framed) }));
    const filter = readFilter();
    for (const { card, plug } of ports.values())
      card.filter = filter && {
        blocked: filter.blocked,
        rules: filter.networks.find(({ network }) => network === plug.network)?.rules ?? [],
      };
    idle.refresh();
  };
  const spread = (from: Plug, framed: Buffer): void => {
    const isForAll = isMulticast(framed);
    for (const { plug, mac, deliver } of ports.values())
      if (plug !== from && plug.network === from.network && (isForAll || mac.compare(framed, 4, 10) === 0))
        deliver(framed);
  };
  const idle = setTimeout(() => ([...ports.values()].some(({ isUp }) => isUp()) ? idle.refresh() : exit()), IDLE_MS);
  createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (wish) => {
      if (wish.toString() === 'end') exit();
      look();
      socket.end(
        JSON.stringify({
          pid: process.pid,
          ports: [...ports.values()].map(({ plug, counted }) => ({ vm: plug.vm, ...counted })),
        }),
      );
    });
  }).listen(SWITCH_FILES.socket);
  if (uid !== null) becomeUser(uid);
  look();
};

/** Throws if the change fails, so that the switch never goes on as root. */
const becomeUser = (uid: number): void => {
  process.setgroups?.([]);
  process.setgid?.(uid);
  process.setuid?.(uid);
};

/** The destination MAC address follows the 4-byte length prefix. Its lowest bit marks multicast and broadcast frames. */
const isMulticast = (framed: Buffer): boolean => (framed.readUInt8(4) & 1) === 1;
