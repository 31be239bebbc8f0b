/** Serves etcd's gRPC API. */
import { createHash } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { FRAME, type Headers, readFrames, writeFrame } from '../../node/http2';
import { unmodeled } from '../../node/unmodeled';
import { encodeHeader, isLearner, type Limits, unaryCalls } from './calls';
import { encodeDatabase } from './data-files';
import type { RunningMember } from './member';
import { EtcdError, isInRange, STATUS } from './store';
import { decodeRange, encode, encodeVersion, type Fields, Message } from './wire';

type Stream = {
  readonly member: RunningMember;
  readonly send: (fields: Fields) => void;
  readonly end: (error?: EtcdError) => void;
  /** Calls a function after each write and each tick of the member, until the stream ends. */
  readonly observe: (observer: () => void) => void;
};

type CallOptions = {
  readonly method: string;
  readonly limits: Limits;
  readonly requiresLeader: boolean;
  readonly onMessage: (message: Buffer) => void;
  readonly onEnd: (error?: EtcdError) => void;
};

/** The size of the prefix of a gRPC message. */
const PREFIX_BYTES = 5;
const SNAPSHOT_CHUNK_BYTES = 32 * 1_024;
/** The value of `--watch-progress-notify-interval`. */
const PROGRESS_EVERY_MS = 60_000;
/** etcd cancels the streams that require a leader after this many election timeouts without one. */
const MAX_ELECTIONS_WITHOUT_LEADER = 3;

const watch = ({ member, send, observe }: Stream, request: Uint8Array): void => {
  const create = new Message(new Message(request, [1]).list(1)[0] ?? request, [1, 2]);
  const range = { key: create.text(1), end: create.text(2) };
  let nextRevision = create.number(3) || member.state.store.revision + 1;
  let sentAtMs = performance.now();
  send({ 3: true });
  const sendChanges = (): void => {
    const { store } = member.state;
    if (nextRevision < store.compactRevision) {
      send({ 4: true, 5: store.compactRevision });
      nextRevision = Number.POSITIVE_INFINITY;
    }
    if (nextRevision > store.revision && performance.now() - sentAtMs < PROGRESS_EVERY_MS) return;
    const changes = store.listChanges(nextRevision).filter(({ key }) => isInRange(range, key));
    nextRevision = Math.max(nextRevision, store.revision + 1);
    if (changes.length === 0 && performance.now() - sentAtMs < PROGRESS_EVERY_MS) return;
    sentAtMs = performance.now();
    send({ 11: changes.map((version) => encode({ 1: version.createRevision === 0, 2: encodeVersion(version) })) });
  };
  observe(sendChanges);
  sendChanges();
};

const sendSnapshot = ({ member, send, end }: Stream): void => {
  const database = encodeDatabase(member.state.export());
  member.pinnedDatabase = database;
  for (let offset = 0; offset < database.length; offset += SNAPSHOT_CHUNK_BYTES) {
    const blob = database.subarray(offset, offset + SNAPSHOT_CHUNK_BYTES);
    send({ 2: database.length - offset - blob.length, 3: blob });
  }
  send({ 3: createHash('sha256').update(database).digest() });
  end();
};

const handle = async (stream: Stream, { method, request }: { method: string; request: Uint8Array }, limits: Limits) => {
  const { member, send, end } = stream;
  const range = method === 'Range' ? decodeRange(request) : null;
  const label = range === null ? method : `${method} ${range.key}`;
  member.requestCounts.set(label, (member.requestCounts.get(label) ?? 0) + 1);
  const isLocal = method === 'Status' || method === 'Snapshot' || range?.isSerializable;
  if (!isLocal && isLearner(member)) throw new EtcdError('rpc not supported for learner', STATUS.unavailable);
  if (method === 'Watch') return watch(stream, request);
  if (method === 'Snapshot') return sendSnapshot(stream);
  if (method === 'LeaseKeepAlive')
    return send({ 3: await member.askLeader({ kind: 'renew', id: new Message(request).long(1) }) });
  const call = unaryCalls[method];
  if (call === undefined) throw unmodeled(`etcd's method ${method}`);
  send(await call(member, request, limits));
  end();
};

const endWithoutLeader = ({ member, observe, end }: Stream): void => {
  const { raft, options } = member;
  let leaderSeenAtMs = performance.now();
  const check = (): void => {
    if (raft.leaderId !== 0n) leaderSeenAtMs = performance.now();
    else if (performance.now() - leaderSeenAtMs > MAX_ELECTIONS_WITHOUT_LEADER * options.electionMs)
      end(new EtcdError('no leader', STATUS.unavailable));
  };
  observe(check);
};

/** Starts a call. `receive` takes an encoded request, and `cancel` ends the call without a response. */
export const openCall = (member: RunningMember, options: CallOptions) => {
  const { method, limits } = options;
  const observers: (() => void)[] = [];
  let isOpen = true;
  const cancel = (): void => {
    isOpen = false;
    for (const observer of observers) member.streamObservers.delete(observer);
  };
  const stream: Stream = {
    member,
    observe: (observer) => void (observers.push(observer) && member.streamObservers.add(observer)),
    send: (fields) => void (isOpen && options.onMessage(encode({ 1: encodeHeader(member), ...fields }))),
    end: (error) => {
      if (isOpen) options.onEnd(error);
      cancel();
    },
  };
  if (options.requiresLeader && member.raft.leaderId === 0n) stream.end(new EtcdError('no leader', STATUS.unavailable));
  else if (options.requiresLeader && !(method in unaryCalls)) endWithoutLeader(stream);
  const fail = (error: unknown): void => {
    if (!(error instanceof EtcdError)) throw error;
    stream.end(error);
  };
  const receive = (request: Uint8Array): void =>
    void (isOpen && handle(stream, { method, request }, limits).catch(fail));
  return { receive, cancel };
};

/** Serves a connection in the frames of the simulator's HTTP/2. */
export const serveConnection = (member: RunningMember, socket: Duplex, limits: Limits): void => {
  const calls = new Map<number, ReturnType<typeof openCall>>();
  const open = (streamId: number, headers: Headers): void => {
    const method = headers[':path']?.split('/').at(-1) ?? '';
    const onMessage = (message: Buffer): void => {
      const prefix = Buffer.alloc(PREFIX_BYTES);
      prefix.writeUInt32BE(message.length, 1);
      writeFrame(socket, { type: FRAME.data, streamId }, Buffer.concat([prefix, message]));
    };
    const onEnd = (error?: EtcdError): void => {
      const trailers = { 'grpc-status': String(error?.status ?? 0), 'grpc-message': error?.message };
      writeFrame(socket, { type: FRAME.end, streamId }, trailers);
      calls.delete(streamId);
    };
    calls.set(streamId, openCall(member, { method, limits, requiresLeader: 'hasleader' in headers, onMessage, onEnd }));
    if (method === 'Snapshot') socket.once('close', () => Object.assign(member, { pinnedDatabase: null }));
  };
  socket.on('error', () => undefined).once('close', () => [...calls.values()].map(({ cancel }) => cancel()));
  readFrames(socket, ({ type, streamId, payload }) => {
    if (type === FRAME.ping) writeFrame(socket, { type: FRAME.pong, streamId });
    if (type === FRAME.headers) open(streamId, JSON.parse(payload.toString()));
    if (type === FRAME.data) calls.get(streamId)?.receive(payload.subarray(PREFIX_BYTES));
    if (type !== FRAME.reset) return;
    calls.get(streamId)?.cancel();
    calls.delete(streamId);
  });
};
