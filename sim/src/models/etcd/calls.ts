/** The unary calls of etcd's API. The checks are those of etcd 3.6 (server/etcdserver and its package api/v3rpc). */
import { createHash } from 'node:crypto';
import { ETCD_VERSION } from './data-files';
import type { RunningMember } from './member';
import { deriveId, type Member } from './state';
import { EtcdError, isInRange, type Operation, STATUS, type Txn } from './store';
import { decodeRange, decodeTxn, encode, encodeVersion, type Fields, Message, toRangeFields } from './wire';

export type Limits = { readonly maxTxnOps: number; readonly maxLearners: number };
type Call = (member: RunningMember, request: Uint8Array, limits: Limits) => Promise<Fields>;

/** The default of `--max-request-bytes`. */
const MAX_REQUEST_BYTES = 1.5 * 2 ** 20;
/** A membership change requires connections of at least this age (`HealthInterval`). */
const HEALTH_INTERVAL_MS = 5_000;

export const encodeHeader = ({ options, state, raft }: RunningMember, revision = state.store.revision): Buffer =>
  encode({ 1: options.identity.clusterId, 2: options.identity.memberId, 3: revision, 4: raft.data.term });

export const isLearner = ({ state, options }: RunningMember): boolean =>
  state.members.find(({ id }) => id === options.identity.memberId)?.isLearner ?? false;

const encodeMember = ({ id, name, peerUrl, clientUrls, isLearner }: Member): Buffer =>
  encode({ 1: id, 2: name, 3: peerUrl, 4: clientUrls, 5: isLearner });

const requireDistinctKeys = (operations: readonly Operation[]): void => {
  const keys = operations.flatMap((operation) => (operation.kind === 'put' ? [operation.key] : []));
  const deletesWrittenKey = (operation: Operation) =>
    operation.kind === 'delete' && keys.some((key) => isInRange(operation.range, key));
  if (new Set(keys).size < keys.length || operations.some(deletesWrittenKey))
    throw new EtcdError('duplicate key given in txn request', STATUS.invalid);
};

const runTxn = async (member: RunningMember, txn: Txn) => {
  if ([...txn.success, ...txn.failure].some(({ kind }) => kind !== 'range')) return member.commit({ kind: 'txn', txn });
  await member.catchUp();
  return member.state.store.txn(txn);
};

const keyValueCalls: Record<string, Call> = {
  Range: async (member, request) => {
    const range = decodeRange(request);
    if (!range.isSerializable) await member.catchUp();
    return toRangeFields(member.state.store.range(range));
  },
  Txn: async (member, request, { maxTxnOps }) => {
    const txn = decodeTxn(request);
    if (Object.values(txn).some(({ length }) => length > maxTxnOps))
      throw new EtcdError('too many operations in txn request', STATUS.invalid);
    for (const operations of [txn.success, txn.failure]) requireDistinctKeys(operations);
    if (request.length > MAX_REQUEST_BYTES) throw new EtcdError('request is too large', STATUS.invalid);
    const result = await runTxn(member, txn);
    const responses = result?.results.map((range) => encode(range === null ? {} : { 1: encode(toRangeFields(range)) }));
    return { 1: encodeHeader(member, result?.revision), 2: result?.succeeded, 3: responses };
  },
  Compact: async (member, request) => {
    await member.commit({ kind: 'compact', revision: new Message(request).number(1) });
    return {};
  },
  LeaseGrant: async (member, request) => {
    const message = new Message(request);
    const id = message.long(2) || deriveId(String(Math.random())) >> 1n;
    const ttlSeconds = Math.max(message.number(1), Math.ceil((1.5 * member.options.electionMs) / 1_000));
    await member.commit({ kind: 'lease-grant', id, ttlSeconds });
    return { 2: id, 3: ttlSeconds };
  },
  LeaseRevoke: async (member, request) => {
    await member.commit({ kind: 'lease-revoke', id: new Message(request).long(1) });
    return {};
  },
  LeaseTimeToLive: async (member, request) => ({
    3: await member.askLeader({ kind: 'time-to-live', id: new Message(request).long(1) }),
  }),
};

const isStable = (member: RunningMember, { id }: Member): boolean =>
  (member.peers?.getConnectedMs(id) ?? 0) >= HEALTH_INTERVAL_MS;

const rejectUnhealthy = (): never => {
  throw new EtcdError('unhealthy cluster', STATUS.unavailable);
};

const requireSafeRemoval = (member: RunningMember, id: bigint): void => {
  if (member.state.requireMember(id).isLearner) return;
  const { voters } = member.state;
  const remaining = voters.filter((voter) => voter.id !== id);
  if (2 * remaining.filter(({ name }) => name !== '').length <= remaining.length)
    throw new EtcdError('re-configuration failed due to not enough started members', STATUS.precondition);
  if (member.peers?.getConnectedMs(id) === null) return;
  if (2 * (voters.filter((voter) => isStable(member, voter)).length - 1) <= remaining.length) rejectUnhealthy();
};

const memberCalls: Record<string, Call> = {
  MemberList: async (member, request) => {
    if (new Message(request).number(1) === 1) await member.catchUp();
    return { 2: member.state.members.map(encodeMember) };
  },
  MemberAdd: async (member, request, { maxLearners }) => {
    const peerUrl = new Message(request, [1]).text(1);
    if (!member.state.voters.every((voter) => isStable(member, voter))) rejectUnhealthy();
    const added = { id: deriveId(peerUrl + Math.random()), name: '', peerUrl, clientUrls: [], isLearner: true };
    await member.commit({ kind: 'member-add', member: added, maxLearners });
    return { 2: encodeMember(added) };
  },
  MemberPromote: async (member, request) => {
    const id = new Message(request).long(1);
    member.state.requireLearner(id);
    if ((await member.askLeader({ kind: 'can-promote', id })) === 0)
      throw new EtcdError('can only promote a learner member which is in sync with leader', STATUS.precondition);
    await member.commit({ kind: 'member-promote', id });
    return {};
  },
  MemberRemove: async (member, request) => {
    const id = new Message(request).long(1);
    requireSafeRemoval(member, id);
    await member.commit({ kind: 'member-remove', id });
    return {};
  },
  MemberUpdate: async (member, request) => {
    const message = new Message(request, [2]);
    await member.commit({ kind: 'member-update', id: message.long(1), peerUrl: message.text(2) });
    return {};
  },
};

export const moveLeader = async (member: RunningMember, to: bigint): Promise<void> => {
  const { raft, state } = member;
  if (raft.role !== 'leader') throw new EtcdError('not leader', STATUS.precondition);
  if (!state.voters.some(({ id }) => id === to)) throw new EtcdError('bad leader transferee', STATUS.precondition);
  if (to !== raft.leaderId) member.change(() => raft.transferLeadership(to));
  await member.waitFor(() => raft.leaderId === to || undefined, 'request timed out, leader transfer took too long');
};

const maintenanceCalls: Record<string, Call> = {
  Status: async (member) => {
    const { raft, state, databaseBytes } = member;
    const errors = raft.leaderId === 0n ? ['etcdserver: no leader'] : [];
    const position = { 4: raft.leaderId, 5: raft.data.commitIndex, 6: raft.data.term, 7: state.appliedIndex };
    return { 2: ETCD_VERSION, 3: databaseBytes, ...position, 8: errors, 9: databaseBytes, 10: isLearner(member) };
  },
  // The model raises no alarms, but their list is read through the log.
  Alarm: async (member) => {
    await member.commit({ kind: 'none' });
    return {};
  },
  Defragment: async () => ({}),
  HashKV: async ({ state: { store } }, request) => {
    const revision = new Message(request).number(1) || store.revision;
    store.requireRevision(revision);
    const hash = createHash('sha1');
    for (const version of store.history) if (version.modRevision <= revision) hash.update(encodeVersion(version));
    return { 2: hash.digest().readUInt32BE(), 3: store.compactRevision || -1 };
  },
  MoveLeader: async (member, request) => {
    await moveLeader(member, new Message(request).long(1));
    return {};
  },
};

/** The calls by their method's name. A response without its own header gets the current one. */
export const unaryCalls = { ...keyValueCalls, ...memberCalls, ...maintenanceCalls };
