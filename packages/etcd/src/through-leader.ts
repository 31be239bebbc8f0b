/**
 * How a standby reaches the cluster. Its own member is a learner, which tells its state and reads for itself and refuses all else. So all else goes to the
 * leader's, over a connection that the leader's replica passes on. Records are still read here: the leader is only asked how far the cluster is, as Raft's
 * ReadIndex does it (Ongaro, "Consensus: Bridging Theory and Practice", 6.4).
 *
 * Whoever has the transport notices nothing: it goes the long way from `begin` on, until its member says that it votes.
 */
import { type Duplex, duplexPair } from 'node:stream';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { Cluster, KV, Maintenance, RangeRequestSchema, ResponseHeaderSchema, type StatusResponse } from './gen/rpc_pb';
import { createGrpcTransport } from './grpc-transport';
import type { MethodName, Transport, UnaryCall } from './transport';
import { varintTag } from './wire';

/** A connection that speaks HTTP/2 with the etcd of this member. */
export type OpenTunnel = (leaderId: string) => Promise<Duplex>;

export type ThroughLeader = {
  readonly transport: Transport;
  readonly begin: (open: OpenTunnel) => void;
  readonly isOn: () => boolean;
};

/** What is the affair of one member. */
const OWN: readonly MethodName[] = [
  Maintenance.method.status,
  Maintenance.method.hashKV,
  Maintenance.method.defragment,
];
/** So long a read that may be old waits for what this replica has already heard of. */
const OWN_WRITES_MS = 500;
const LOOK_EVERY_MS = 5;
/** Field 7 of a range, `serializable`: behind a message it takes the place of what that says. */
const SERIALIZABLE = Uint8Array.of(varintTag(7), 1);

export const throughLeader = (own: Transport): ThroughLeader => {
  let open: OpenTunnel | null = null;
  let tunnel: Tunnel | null = null;
  /** The latest revision that the leader has reported. */
  let heard = 0n;
  /** The latest revision that the local member is known to have. */
  let have = 0n;
  let lastMembers: unknown = null;

  const hearOwn = (status: StatusResponse): StatusResponse => {
    have = status.header?.revision ?? 0n;
    if (!status.isLearner) open = null;
    if (open === null || (status.leader !== 0n && status.leader !== (tunnel?.leaderId ?? status.leader)))
      tunnel?.end.destroy(new Error('the leader has changed'));
    return status;
  };
  const ownStatus = async (call: Pick<UnaryCall, 'signal' | 'timeoutMs'>) =>
    hearOwn(await own.unary(Maintenance.method.status, {}, { ...call, effect: 'read', requireLeader: false }));
  const far = overTunnel(
    () => tunnel,
    () => {
      tunnel = dig(async (noteLeader) => {
        const { leader } = await ownStatus({ signal: undefined, timeoutMs: OWN_WRITES_MS });
        noteLeader(leader);
        if (open === null || leader === 0n) throw new Error('the cluster has no leader');
        return open(leader.toString(16));
      });
      return tunnel.end;
    },
  );
  const hear = (answer: Uint8Array): Uint8Array => {
    const revision = revisionOf(answer);
    if (revision > heard) heard = revision;
    return answer;
  };
  const hasWithin = async (revision: bigint, call: UnaryCall): Promise<boolean> => {
    const untilMs = systemClock.monotonic() + call.timeoutMs;
    while (have < revision && (await ownStatus(call)) && have < revision) {
      if (systemClock.monotonic() >= untilMs) return false;
      await systemClock.sleep(LOOK_EVERY_MS, call.signal ?? new AbortController().signal).catch(() => undefined);
    }
    return true;
  };
  const range = async (request: Uint8Array, call: UnaryCall): Promise<Uint8Array> => {
    if (!call.requireLeader && !(await hasWithin(heard, { ...call, timeoutMs: OWN_WRITES_MS }))) heard = have;
    if (call.requireLeader && !(await hasWithin(revisionOf(await far.bytes(KV.method.range, nothing(), call)), call)))
      throw new AppError('TIMEOUT', {
        message: 'this standby has not caught up with the leader',
        data: { outcome: 'not-applied' },
      });
    return own.bytes(KV.method.range, Buffer.concat([request, SERIALIZABLE]), { ...call, requireLeader: false });
  };
  const unary: Transport['unary'] = async (method, input, call) => {
    if ((method as MethodName) === Maintenance.method.status) return ownStatus(call) as never;
    if (OWN.includes(method)) return own.unary(method, input, call);
    if ((method as MethodName) !== Cluster.method.memberList || call.requireLeader)
      return far.unary(method, input, call);
    // A learner does not even list the members: without a leader the last list is all that there is.
    lastMembers = await far.unary(method, input, call).catch((error: unknown) => lastMembers ?? Promise.reject(error));
    return lastMembers as never;
  };
  return {
    begin: (given) => {
      open = given;
    },
    isOn: () => open !== null,
    transport: {
      unary: (method, input, call) => (open === null ? own.unary : unary)(method, input, call),
      bytes: (method, request, call) => {
        if (open === null) return own.bytes(method, request, call);
        return method === KV.method.range ? range(request, call) : far.bytes(method, request, call).then(hear);
      },
      stream: (method, call) => (open === null ? own : far).stream(method, call),
      streamOf: (method, call, decode) =>
        open === null ? own.streamOf(method, call, decode) : far.streamOf(method, call, (bytes) => decode(hear(bytes))),
      close: () => {
        own.close();
        far.close();
        tunnel?.end.destroy();
      },
    },
  };
};

type Tunnel = { leaderId: bigint | null; isOpen: boolean; readonly end: Duplex };

/** A connection at once, which leads somewhere when `reach` has resolved. Each ends with the other. */
const dig = (reach: (noteLeader: (id: bigint) => void) => Promise<Duplex>): Tunnel => {
  const [end, inner] = duplexPair();
  const tunnel: Tunnel = { leaderId: null, isOpen: false, end };
  end.on('error', () => undefined);
  const join = (socket: Duplex): void => {
    socket
      .on('error', () => undefined)
      .once('close', () => end.destroy(new Error('the connection to the leader was closed')));
    end.once('close', () => socket.destroy());
    tunnel.isOpen = !end.destroyed;
    if (tunnel.isOpen) socket.pipe(inner).pipe(socket);
    else socket.destroy();
  };
  reach((id) => {
    tunnel.leaderId = id;
  }).then(join, (error: Error) => end.destroy(error));
  return tunnel;
};

/** A call into a tunnel that never opened has reached nobody: it fails as one on a voter that knows no leader. */
const overTunnel = (present: () => Tunnel | null, connect: () => Duplex): Transport => {
  const far = createGrpcTransport({ connect });
  const told = <T>(answer: Promise<T>): Promise<T> => {
    const taken = present();
    return answer.catch((cause: unknown) => {
      if (taken?.isOpen !== false || !isAppError(cause, 'ETCD_UNAVAILABLE')) throw cause;
      throw new AppError('NO_LEADER', {
        message: 'this standby cannot currently reach the leader',
        cause,
        data: { outcome: 'not-applied' },
      });
    });
  };
  return { ...far, unary: (...call) => told(far.unary(...call)), bytes: (...call) => told(far.bytes(...call)) };
};

/** A range that the cluster confirms and in which nothing lies. */
const nothing = (): Uint8Array => toBinary(RangeRequestSchema, create(RangeRequestSchema, { key: Uint8Array.of(0) }));

/** Every answer begins with its header: field 1, of less than 128 bytes. */
const revisionOf = (answer: Uint8Array): bigint =>
  answer[0] === 0x0a ? fromBinary(ResponseHeaderSchema, answer.subarray(2, 2 + (answer[1] ?? 0))).revision : 0n;
