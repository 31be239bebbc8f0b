/**
 * The etcd transport of a standby replica. A standby's local member is a learner, which serves only status requests and
 * serializable reads. Other requests go to the leader's etcd, through a tunnel that the leader's replica provides.
 *
 * Range reads stay local. For a linearizable read, the transport gets the leader's revision and waits until the local
 * member has reached it, like Raft's ReadIndex (Ongaro, "Consensus: Bridging Theory and Practice", section 6.4).
 *
 * Forwarding is transparent to callers. It starts with `begin` and stops when the local member becomes a voter.
 */
import { type Duplex, duplexPair } from 'node:stream';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { Cluster, KV, Maintenance, RangeRequestSchema, ResponseHeaderSchema, type StatusResponse } from './gen/rpc_pb';
import { createGrpcTransport } from './grpc-transport';
import type { MethodName, Transport, UnaryCall } from './transport';
import { varintTag } from './wire';

/** Opens a raw HTTP/2 connection to the etcd of the member with this hex ID. */
export type OpenTunnel = (leaderId: string) => Promise<Duplex>;

/** A transport that can forward to the leader. `begin` enables forwarding, and `isOn` reports whether it is enabled. */
export type StandbyTransport = {
  readonly transport: Transport;
  readonly begin: (openTunnel: OpenTunnel) => void;
  readonly isOn: () => boolean;
};

/** The methods that concern a single member and are never forwarded. */
const LOCAL_METHODS: readonly MethodName[] = [
  Maintenance.method.status,
  Maintenance.method.hashKV,
  Maintenance.method.defragment,
];
/** How long a serializable read waits for the local member to reach the latest revision that this replica has seen. */
const CATCH_UP_TIMEOUT_MS = 500;
const POLL_INTERVAL_MS = 5;
/** Field 7 (`serializable`) of a RangeRequest. Appending it to an encoded message overrides the earlier value. */
const SERIALIZABLE = Uint8Array.of(varintTag(7), 1);

/** Wraps the transport of the local member. All calls stay local until `begin` is called. */
export const createStandbyTransport = (local: Transport): StandbyTransport => {
  let openTunnel: OpenTunnel | null = null;
  let tunnel: Tunnel | null = null;
  /** The latest revision that the leader has reported. */
  let leaderRevision = 0n;
  /** The latest revision that the local member is known to have. */
  let localRevision = 0n;
  let lastMembers: unknown = null;

  const onLocalStatus = (status: StatusResponse): StatusResponse => {
    localRevision = status.header?.revision ?? 0n;
    if (!status.isLearner) openTunnel = null;
    if (openTunnel === null || (status.leader !== 0n && status.leader !== (tunnel?.leaderId ?? status.leader)))
      tunnel?.end.destroy(new Error('the leader has changed'));
    return status;
  };
  const fetchLocalStatus = async (call: Pick<UnaryCall, 'signal' | 'timeoutMs'>) =>
    onLocalStatus(await local.unary(Maintenance.method.status, {}, { ...call, effect: 'read', requireLeader: false }));
  const leaderTransport = createTunnelTransport(
    () => tunnel,
    () => {
      tunnel = createTunnel(async (setLeaderId) => {
        const { leader } = await fetchLocalStatus({ signal: undefined, timeoutMs: CATCH_UP_TIMEOUT_MS });
        setLeaderId(leader);
        if (openTunnel === null || leader === 0n) throw new Error('the cluster has no leader');
        return openTunnel(leader.toString(16));
      });
      return tunnel.end;
    },
  );
  const trackRevision = (response: Uint8Array): Uint8Array => {
    const revision = parseRevision(response);
    if (revision > leaderRevision) leaderRevision = revision;
    return response;
  };
  const waitForRevision = async (revision: bigint, call: UnaryCall): Promise<boolean> => {
    const deadlineMs = systemClock.monotonic() + call.timeoutMs;
    while (localRevision < revision && (await fetchLocalStatus(call)) && localRevision < revision) {
      if (systemClock.monotonic() >= deadlineMs) return false;
      await systemClock.sleep(POLL_INTERVAL_MS, call.signal ?? new AbortController().signal).catch(() => undefined);
    }
    return true;
  };
  const range = async (request: Uint8Array, call: UnaryCall): Promise<Uint8Array> => {
    if (!call.requireLeader && !(await waitForRevision(leaderRevision, { ...call, timeoutMs: CATCH_UP_TIMEOUT_MS })))
      leaderRevision = localRevision;
    if (
      call.requireLeader &&
      !(await waitForRevision(
        parseRevision(await leaderTransport.bytes(KV.method.range, encodeRevisionProbe(), call)),
        call,
      ))
    )
      throw new AppError('TIMEOUT', {
        message: 'this standby has not caught up with the leader',
        data: { outcome: 'not-applied' },
      });
    return local.bytes(KV.method.range, Buffer.concat([request, SERIALIZABLE]), { ...call, requireLeader: false });
  };
  const unary: Transport['unary'] = async (method, input, call) => {
    if ((method as MethodName) === Maintenance.method.status) return fetchLocalStatus(call) as never;
    if (LOCAL_METHODS.includes(method)) return local.unary(method, input, call);
    if ((method as MethodName) !== Cluster.method.memberList || call.requireLeader)
      return leaderTransport.unary(method, input, call);
    // A learner cannot list members, so the last known list is returned if the leader is unreachable.
    lastMembers = await leaderTransport
      .unary(method, input, call)
      .catch((error: unknown) => lastMembers ?? Promise.reject(error));
    return lastMembers as never;
  };
  return {
    begin: (opener) => {
      openTunnel = opener;
    },
    isOn: () => openTunnel !== null,
    transport: {
      unary: (method, input, call) => (openTunnel === null ? local.unary : unary)(method, input, call),
      bytes: (method, request, call) => {
        if (openTunnel === null) return local.bytes(method, request, call);
        return method === KV.method.range
          ? range(request, call)
          : leaderTransport.bytes(method, request, call).then(trackRevision);
      },
      stream: (method, call) => (openTunnel === null ? local : leaderTransport).stream(method, call),
      streamWithDecoder: (method, call, decode) =>
        openTunnel === null
          ? local.streamWithDecoder(method, call, decode)
          : leaderTransport.streamWithDecoder(method, call, (bytes) => decode(trackRevision(bytes))),
      close: () => {
        local.close();
        leaderTransport.close();
        tunnel?.end.destroy();
      },
    },
  };
};

type Tunnel = { leaderId: bigint | null; isOpen: boolean; readonly end: Duplex };

/** Returns a tunnel immediately, and connects it when `connect` resolves. Closing either side closes the other. */
const createTunnel = (connect: (setLeaderId: (id: bigint) => void) => Promise<Duplex>): Tunnel => {
  const [end, inner] = duplexPair();
  const tunnel: Tunnel = { leaderId: null, isOpen: false, end };
  end.on('error', () => undefined);
  const attach = (socket: Duplex): void => {
    socket
      .on('error', () => undefined)
      .once('close', () => end.destroy(new Error('the connection to the leader was closed')));
    end.once('close', () => socket.destroy());
    tunnel.isOpen = !end.destroyed;
    if (tunnel.isOpen) socket.pipe(inner).pipe(socket);
    else socket.destroy();
  };
  connect((id) => {
    tunnel.leaderId = id;
  }).then(attach, (error: Error) => end.destroy(error));
  return tunnel;
};

/**
 * Creates the transport to the leader. If the tunnel never opened, the request was not sent, so it fails with NO_LEADER
 * as it would on a voter without a leader.
 */
const createTunnelTransport = (currentTunnel: () => Tunnel | null, connect: () => Duplex): Transport => {
  const leaderTransport = createGrpcTransport({ connect });
  const mapTunnelError = <T>(response: Promise<T>): Promise<T> => {
    const tunnel = currentTunnel();
    return response.catch((cause: unknown) => {
      if (tunnel?.isOpen !== false || !isAppError(cause, 'ETCD_UNAVAILABLE')) throw cause;
      throw new AppError('NO_LEADER', {
        message: 'this standby cannot currently reach the leader',
        cause,
        data: { outcome: 'not-applied' },
      });
    });
  };
  return {
    ...leaderTransport,
    unary: (...call) => mapTunnelError(leaderTransport.unary(...call)),
    bytes: (...call) => mapTunnelError(leaderTransport.bytes(...call)),
  };
};

/** Encodes a linearizable read of a key that does not exist, which is used to get the leader's current revision. */
const encodeRevisionProbe = (): Uint8Array =>
  toBinary(RangeRequestSchema, create(RangeRequestSchema, { key: Uint8Array.of(0) }));

/** Extracts the revision from an encoded response. Every response starts with its header (field 1, under 128 bytes). */
const parseRevision = (response: Uint8Array): bigint =>
  response[0] === 0x0a ? fromBinary(ResponseHeaderSchema, response.subarray(2, 2 + (response[1] ?? 0))).revision : 0n;
