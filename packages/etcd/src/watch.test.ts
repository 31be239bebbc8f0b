import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import type { WatchBatch } from './api';
import { toEtcdError } from './errors';
import { Event_EventType } from './gen/kv_pb';
import { type WatchRequestSchema, WatchResponseSchema } from './gen/rpc_pb';
import { keyBytes } from './key-range';
import type { Transport } from './transport';
import { createWatch } from './watch';

type Response = MessageInitShape<typeof WatchResponseSchema>;
/** The responses of one stream, and the error message with which the stream then fails. */
type Script = { readonly responses: readonly Response[]; readonly failsWith?: string };

const created = (revision: number): Response => ({ header: { revision: BigInt(revision) }, created: true });
const progress = (revision: number): Response => ({ header: { revision: BigInt(revision) } });
const events = (revision: number, ...modRevisions: readonly number[]): Response => ({
  header: { revision: BigInt(revision) },
  events: modRevisions.map((modRevision) => ({
    type: Event_EventType.PUT,
    kv: { key: keyBytes(`k${modRevision}`), modRevision: BigInt(modRevision) },
  })),
});
const fragment = (response: Response): Response => ({ ...response, fragment: true });
const streamError = (details: string) => toEtcdError({ status: 14, details, method: 'Watch', effect: 'read' });

/** Creates a watch on a fake transport that plays one script per stream, and aborts the watch after the last script. */
const createScriptedWatch = (...scripts: readonly Script[]) => {
  const startRevisions: (bigint | undefined)[] = [];
  const stop = new AbortController();
  const transport: Pick<Transport, 'streamWithDecoder'> = {
    streamWithDecoder: ((_method: unknown, _call: unknown, decode: (bytes: Uint8Array) => unknown) => {
      const script = scripts[startRevisions.length];
      const messages = async function* () {
        for (const response of script?.responses ?? [])
          yield decode(toBinary(WatchResponseSchema, create(WatchResponseSchema, response)));
        if (startRevisions.length >= scripts.length) stop.abort();
        throw streamError(script?.failsWith ?? 'Connection dropped');
      };
      const send = (request: MessageInitShape<typeof WatchRequestSchema>) =>
        void startRevisions.push(request.requestUnion?.value?.startRevision);
      return { send, messages: messages(), cancel: () => undefined };
    }) as unknown as Transport['streamWithDecoder'],
  };
  return { watch: createWatch({ transport }), startRevisions, signal: stop.signal };
};

const run = async (test: ReturnType<typeof createScriptedWatch>, fromRevision?: bigint) => {
  const batches: WatchBatch[] = [];
  const from = fromRevision === undefined ? {} : { fromRevision };
  for await (const batch of test.watch({ prefix: 'k', signal: test.signal, ...from })) batches.push(batch);
  return batches.map((batch) => batch.events.map((event) => Number(event.kv.modRevision)));
};

describe('resuming a watch after a lost connection', () => {
  it('resumes at the original revision if only "created" was received', async () => {
    const test = createScriptedWatch({ responses: [created(100)] }, { responses: [created(100)] });
    await run(test, 10n);
    expect(test.startRevisions).toEqual([10n, 10n]);
  });

  it('resumes after the revision of "created" if no start revision was given', async () => {
    const test = createScriptedWatch({ responses: [created(100)] }, { responses: [] });
    await run(test);
    expect(test.startRevisions).toEqual([0n, 101n]);
  });

  it('starts at the current revision again if nothing was received and no start revision was given', async () => {
    const test = createScriptedWatch({ responses: [] }, { responses: [] });
    await run(test);
    expect(test.startRevisions).toEqual([0n, 0n]);
  });

  it('resumes after the last event, not after the header revision', async () => {
    const test = createScriptedWatch(
      { responses: [created(100), events(100, 11, 12)] },
      { responses: [created(100), events(100, 13)] },
    );
    expect(await run(test, 10n)).toEqual([[11, 12], [13]]);
    expect(test.startRevisions).toEqual([10n, 13n]);
  });

  it('resumes after the last progress notification', async () => {
    const test = createScriptedWatch({ responses: [created(9), progress(50)] }, { responses: [] });
    await run(test, 10n);
    expect(test.startRevisions).toEqual([10n, 51n]);
  });

  it('never resumes at an earlier revision', async () => {
    const test = createScriptedWatch({ responses: [created(60), events(60, 60), progress(50)] }, { responses: [] });
    await run(test, 10n);
    expect(test.startRevisions).toEqual([10n, 61n]);
  });
});

describe('watch batches', () => {
  it('delivers the revisions of a fragmented response as soon as they are complete', async () => {
    const fragments = [events(12, 10, 11), events(12, 11)].map(fragment);
    const test = createScriptedWatch({ responses: [created(9), ...fragments, events(12, 11, 12)] });
    expect(await run(test, 10n)).toEqual([[10], [11, 11, 11, 12]]);
  });

  it('discards the incomplete revision of an interrupted response', async () => {
    const test = createScriptedWatch(
      { responses: [created(9), fragment(events(12, 10, 11))] },
      { responses: [created(12), events(12, 11, 11, 12)] },
    );
    expect(await run(test, 10n)).toEqual([[10], [11, 11, 12]]);
    expect(test.startRevisions).toEqual([10n, 11n]);
  });

  it('skips events that were already delivered', async () => {
    const test = createScriptedWatch(
      { responses: [created(9), events(11, 10, 11)] },
      { responses: [created(12), events(12, 11, 12)] },
    );
    expect(await run(test, 10n)).toEqual([[10, 11], [12]]);
  });
});

describe('a watch that etcd cancels', () => {
  const canceled = (cancelReason: string): Response => ({ canceled: true, cancelReason });

  it('resumes if the leader was lost', async () => {
    const test = createScriptedWatch(
      { responses: [created(9), events(10, 10), canceled('etcdserver: no leader')] },
      { responses: [events(11, 11)] },
    );
    expect(await run(test, 10n)).toEqual([[10], [11]]);
  });

  it('resumes if the stream fails because there is no leader', async () => {
    const test = createScriptedWatch(
      { responses: [created(9)], failsWith: 'etcdserver: no leader' },
      { responses: [events(11, 11)] },
    );
    expect(await run(test, 10n)).toEqual([[11]]);
  });

  it('throws when its history is compacted', async () => {
    const test = createScriptedWatch({ responses: [created(90), { canceled: true, compactRevision: 80n }] });
    await expect(run(test, 10n)).rejects.toMatchObject({
      code: 'TIMEOUT',
      data: { etcd: 'compacted', compactRevision: '80' },
    });
  });

  it('throws on a learner, which serves no watches', async () => {
    const test = createScriptedWatch(
      { responses: [], failsWith: 'etcdserver: rpc not supported for learner' },
      { responses: [] },
    );
    await expect(run(test, 10n)).rejects.toMatchObject({ code: 'LEARNER_READ_ONLY' });
  });
});
