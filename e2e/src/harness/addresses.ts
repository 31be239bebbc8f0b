/**
 * Assigns listen addresses to the replicas of test clusters. Where all of 127.0.0.0/8 is local (Linux), each replica
 * gets its own address and the default ports. Elsewhere (macOS), replicas share 127.0.0.1 and get separate ports. A
 * "block" is the address or port range that one test file uses.
 */
import { createServer } from 'node:net';

export type ReplicaAddress = {
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  readonly replicaPort: number;
  readonly publicPort: number;
  /** The host of the etcd client URL. It is always a loopback address, even if `host` is in a network namespace. */
  readonly clientHost: string;
};

export type AddressRange = { readonly block: number; readonly first: number; readonly wholeLoopback: boolean };

export const DEFAULT_PORTS = { peer: 2380, client: 2379, replica: 8443, public: 8080 } as const;

/** The last octet of the first replica's address in a block. */
export const FIRST_HOST = 11;

/**
 * Returns the address of replica `index` in a block: 127.0.<block>.<first + index> with the default ports, or 127.0.0.1
 * with separate ports.
 */
export const replicaAddress = (range: AddressRange, index: number): ReplicaAddress => {
  if (range.wholeLoopback) {
    const host = `127.0.${range.block}.${range.first + index}`;
    return {
      host,
      clientHost: host,
      peerPort: DEFAULT_PORTS.peer,
      clientPort: DEFAULT_PORTS.client,
      replicaPort: DEFAULT_PORTS.replica,
      publicPort: DEFAULT_PORTS.public,
    };
  }
  // Each block has 40 ports, enough for ten replicas. The ports are below the ephemeral port range.
  const base = 20_000 + range.block * 40 + index * 4;
  return {
    host: '127.0.0.1',
    clientHost: '127.0.0.1',
    peerPort: base,
    clientPort: base + 1,
    replicaPort: base + 2,
    publicPort: base + 3,
  };
};

/** Checks whether this host can listen on any 127.0.0.x address without configuration. */
export const hasWholeLoopback = (): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ host: '127.0.0.30', port: 0 }, () => server.close(() => resolve(true)));
  });

/** Checks whether the port is free by briefly listening on it. */
export const isPortFree = (host: string, port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });

/** Returns the four listeners of a replica, each with a label for messages. */
export const listListeners = (
  address: ReplicaAddress,
): readonly { readonly host: string; readonly port: number; readonly label: string }[] => [
  { host: address.host, port: address.peerPort, label: 'etcd peer' },
  { host: address.clientHost, port: address.clientPort, label: 'etcd client' },
  { host: address.host, port: address.replicaPort, label: 'replica listener' },
  { host: address.host, port: address.publicPort, label: 'public listener' },
];

/**
 * The distance between a block and its fallback blocks, which are used if another process (such as a test in another
 * checkout) uses the addresses.
 */
const SPARE_BLOCK_STEP = 64;

/**
 * Returns the requested block, or the first fallback block, in which all ports of `count` replicas are free.
 * @throws Error if every candidate block is in use.
 */
export const findFreeBlock = async (options: {
  readonly block: number;
  readonly first: number;
  readonly count: number;
  readonly wholeLoopback: boolean;
}): Promise<number> => {
  for (let block = options.block; block < 256; block += SPARE_BLOCK_STEP) {
    const listeners = Array.from({ length: options.count }, (_, index) =>
      listListeners(replicaAddress({ ...options, block }, index)),
    ).flat();
    const free = await Promise.all(listeners.map(({ host, port }) => isPortFree(host, port)));
    if (free.every(Boolean)) return block;
  }
  throw new Error(`the addresses of block ${options.block} and of its spare blocks are in use`);
};
