/**
 * etcd's model for service tests, on the real clock and in the test's own process. `vitest.config.ts` uses this file in
 * place of `@quorate/etcd/testing/start-service-etcd`.
 */
import { EventEmitter, on } from 'node:events';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import { createClientWithTransport } from '@quorate/etcd/client';
import { cancelError, toEtcdError } from '@quorate/etcd/errors';
import { DEADLINE_EXCEEDED } from '@quorate/etcd/grpc-transport';
import type { ServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import type { MethodName, StreamCall, Transport } from '@quorate/etcd/transport';
import { RunningMember } from './member';
import { openCall } from './server';
import { planCluster } from './state';
import { EMPTY_STORE, STATUS } from './store';

const LIMITS = { maxTxnOps: MAX_TXN_OPS, maxLearners: 1 };
const CLOSED: typeof DEADLINE_EXCEEDED = { status: STATUS.unavailable, details: 'Channel has been shut down' };
const CANCELED = { status: 1, details: 'Cancelled on client' };

const createTransport = (member: RunningMember): Transport => {
  const failOpenCalls = new Set<(status: typeof CLOSED) => void>();
  let isClosed = false;
  const open = ({ name: method }: MethodName, { signal, timeoutMs, effect, requireLeader }: StreamCall) => {
    if (signal?.aborted) throw cancelError(signal);
    if (isClosed) throw toEtcdError({ ...CLOSED, method, effect });
    const emitter = new EventEmitter().on('error', () => undefined);
    const events = on(emitter, 'message', { close: ['end'] });
    const finish = (error?: Error): void => {
      call.cancel();
      clearTimeout(timer);
      signal?.removeEventListener('abort', onAbort);
      if (failOpenCalls.delete(fail)) emitter.emit(error === undefined ? 'end' : 'error', error);
    };
    const fail = (status: typeof CLOSED): void => finish(toEtcdError({ ...status, method, effect }));
    const onAbort = (): void => finish(signal && cancelError(signal));
    const call = openCall(member, {
      method,
      limits: LIMITS,
      requiresLeader: requireLeader,
      onMessage: (message) => setImmediate(() => emitter.emit('message', message)),
      onEnd: (error) => setImmediate(() => (error ? fail({ status: error.status, details: error.message }) : finish())),
    });
    const timer = timeoutMs === undefined ? undefined : setTimeout(fail, timeoutMs, DEADLINE_EXCEEDED);
    signal?.addEventListener('abort', onAbort);
    failOpenCalls.add(fail);
    const send = (request: Uint8Array): void => void setImmediate(call.receive, request);
    return { send, cancel: () => fail(CANCELED), events: events as AsyncIterable<[Buffer]> };
  };
  const bytes: Transport['bytes'] = async (method, request, options) => {
    const { send, events } = open(method, options);
    send(request);
    let response: Uint8Array = new Uint8Array();
    for await (const [message] of events) response = new Uint8Array(message);
    return response;
  };
  const streamWithDecoder: Transport['streamWithDecoder'] = (method, options, decode) => {
    const { send, cancel, events } = open(method, options);
    const read = async function* () {
      for await (const [message] of events) yield decode(new Uint8Array(message));
    };
    return { send: (message) => send(toBinary(method.input, create(method.input, message))), messages: read(), cancel };
  };
  return {
    bytes,
    streamWithDecoder,
    unary: async (method, input, options) =>
      fromBinary(method.output, await bytes(method, toBinary(method.input, create(method.input, input)), options)),
    stream: (method, options) => streamWithDecoder(method, options, (message) => fromBinary(method.output, message)),
    close: () => {
      isClosed = true;
      for (const fail of failOpenCalls) fail(CLOSED);
    },
  };
};

export const startServiceEtcd = async (): Promise<ServiceEtcd> => {
  const { members, clusterId } = planCluster('test=https://127.0.0.1:2380', 'test');
  const member = new RunningMember({
    identity: { memberId: members[0]?.id ?? 0n, clusterId },
    dataDir: null,
    log: { term: 1, vote: 0n, commitIndex: 1, baseIndex: 1, baseTerm: 1, entries: [] },
    state: { appliedIndex: 1, members, removedIds: [], store: EMPTY_STORE },
    knownMembers: [],
    // A lease lasts for at least 1.5 election timeouts, and tests need leases of one second.
    heartbeatMs: 200,
    electionMs: 600,
    peer: null,
    exit: () => undefined,
  });
  while (member.raft.role !== 'leader') member.change(() => member.raft.tick());
  const connect = () => createClientWithTransport(createTransport(member));
  const client = connect();
  const deleteAll = { kind: 'delete', key: '\0', through: '\u{10ffff}' } as const;
  return {
    client,
    connect,
    clear: async () => void (await client.txn({ compares: [], then: [deleteAll] })),
    stop: async () => {
      client.close();
      member.stop();
    },
  };
};
