/**
 * Connects the two QEMU processes of a live migration. A confined QEMU cannot create IP sockets, so the agents create
 * them and pass them to QEMU, which runs TLS over them. The agents never see the data. See DESIGN.md.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { connect, createServer, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { TransferAddress } from '@quorate/core/nodes/channel-calls';
import type { MigrationAddresses } from '@quorate/core/vms/migration-calls';
import { createLatch, untilAborted, withTimeout } from '@quorate/kit/abort';
import { breakMigrationConnections, LISTENER_NAME, passedSocketName } from '@quorate/qemu/migration';
import { deleteMigrationKeyFile, loadMigrationKey, unloadMigrationKey } from '@quorate/qemu/migration-tls';
import { passSockets } from '@quorate/qemu/pass-file';
import type { Qmp } from '@quorate/qemu/qmp';
import { CONNECT_TIMEOUT_MS, waitForPeer } from '../channels/transfer-ports';
import type { AgentContext } from '../context';
import type { ManagedVm } from './managed-vm';

/** One node's end of a direct migration. */
export type DirectMigration = {
  /** Aborts when the nodes have lost contact, or when the migration's outcome is decided. */
  readonly signal: AbortSignal;
  /** Interrupts the migration when `stream`, which connects the two agents, closes. Returns the stream. */
  readonly watchPeer: (stream: Duplex) => Duplex;
  /** Returns the QMP monitor on which QEMU can use the sockets. The first call passes the sockets and the key. */
  readonly getMonitor: () => Promise<Qmp>;
};

/** `disks` lists the slots of the disks that are mirrored. `signal` aborts when the outcome is decided. */
type Attempt = { readonly key: string; readonly disks: readonly number[]; readonly signal: AbortSignal };
type Sockets = Map<string, Server | Socket>;
type End = Attempt & { readonly endpoint: 'client' | 'server'; readonly getSockets: () => Promise<Sockets> };

/** Lets QEMU detect a dead peer even if the agent has died too. */
const SOCKET_OPTIONS = { keepAlive: true, keepAliveInitialDelay: 10_000 };

/**
 * Returns the first bytes of the connection for the memory. QEMU takes only one such connection, so without this token
 * a port scan could make the migration fail. Authentication is left to TLS.
 */
const getToken = (key: string): Buffer => createHash('sha256').update(`migration token ${key}`).digest();

/** Opens the target's ports. Throws `NODE_PEER_UNREACHABLE`. */
export const listenForSource = async (
  vm: ManagedVm,
  channels: AgentContext['channels'],
  attempt: Attempt,
): Promise<{ readonly direct: DirectMigration; readonly addresses: MigrationAddresses }> => {
  const token = getToken(attempt.key);
  const memorySocket = createLatch<Socket>();
  const memoryServer = createServer(SOCKET_OPTIONS, (socket) => {
    socket.setTimeout(CONNECT_TIMEOUT_MS, () => socket.destroy());
    socket.once('data', (received: Buffer) => {
      if (received.length !== token.length || !timingSafeEqual(received, token)) return void socket.destroy();
      memorySocket.resolve(socket.setTimeout(0));
      memoryServer.close();
    });
  });
  // QEMU's NBD server requires a listening socket. Until QEMU has it, connections only test that the port is reachable.
  const diskServer = attempt.disks.length === 0 ? null : createServer((socket) => socket.destroy());
  const getSockets = async (): Promise<Sockets> => {
    const sockets: Sockets = new Map(diskServer === null ? [] : [[LISTENER_NAME, diskServer]]);
    return sockets.set(passedSocketName(null), await memorySocket.wait(withTimeout(direct.signal, CONNECT_TIMEOUT_MS)));
  };
  const direct = createEnd(vm, { ...attempt, endpoint: 'server', getSockets });
  const memory = await channels.listen(memoryServer, direct.signal);
  return { direct, addresses: { memory, disks: diskServer && (await channels.listen(diskServer, direct.signal)) } };
};

/** Connects the source to the target's ports. Throws `NODE_PEER_UNREACHABLE`. */
export const dialTarget = async (
  vm: ManagedVm,
  addresses: MigrationAddresses,
  attempt: Attempt,
): Promise<DirectMigration> => {
  const { signal } = attempt;
  const open = async (address: TransferAddress): Promise<Socket> => {
    // The socket is paused, so that the agent does not read the NBD server's greeting.
    const socket = connect({ ...address, ...SOCKET_OPTIONS, signal }).pause();
    await waitForPeer(socket, { address, event: 'connect' }, signal);
    return socket;
  };
  if (addresses.disks !== null) (await open(addresses.disks)).destroy();
  const memorySocket = await open(addresses.memory);
  memorySocket.write(getToken(attempt.key));
  const getSockets = async (): Promise<Sockets> => {
    const sockets: Sockets = new Map([[passedSocketName(null), memorySocket]]);
    if (addresses.disks !== null)
      for (const disk of attempt.disks) sockets.set(passedSocketName(disk), await open(addresses.disks));
    return sockets;
  };
  return createEnd(vm, { ...attempt, endpoint: 'client', getSockets });
};

const createEnd = (vm: ManagedVm, end: End): DirectMigration => {
  const peerLost = new AbortController();
  const signal = AbortSignal.any([end.signal, peerLost.signal]);
  const message = 'the connection between the hosts was lost during the migration';
  let monitor: Promise<Qmp> | undefined;
  return {
    signal,
    watchPeer: (stream) => stream.once('close', () => peerLost.abort(new AppError('NODE_UNREACHABLE', { message }))),
    getMonitor: () => {
      monitor ??= handOverToQemu(vm, { ...end, signal });
      return monitor;
    },
  };
};

/** Passes the sockets and the key to QEMU, and removes them again when the signal aborts. */
const handOverToQemu = async (vm: ManagedVm, { key, endpoint, getSockets, signal }: End): Promise<Qmp> => {
  const { dir } = vm;
  const sockets = await getSockets();
  const qmp = await passSockets(dir, sockets, signal);
  const cleanUp = async (): Promise<void> => {
    deleteMigrationKeyFile(dir);
    // Without this, the guest's writes would wait for an unreachable target until TCP gives up.
    await breakMigrationConnections(qmp, { isOutOfBand: true });
    if (endpoint === 'client') await qmp.run('migrate_cancel');
    await unloadMigrationKey(qmp);
    // QEMU rejects this command for the sockets that it has used.
    for (const fdname of sockets.keys()) await qmp.run('closefd', { fdname }).catch(() => undefined);
  };
  // The cleanup fails if QEMU has exited, which is how a successful migration ends on the source.
  void untilAborted(signal)
    .then(cleanUp)
    .catch(() => undefined)
    .finally(qmp.close);
  await loadMigrationKey(qmp, { dir, key, endpoint });
  return qmp;
};
