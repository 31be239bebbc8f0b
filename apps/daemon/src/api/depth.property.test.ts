/** One bound of depth at every boundary: what lies deeper is refused by its code, whatever its form, and nothing that is taken breaks a reader. */
import { mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { DEPTH_MAX, isTooDeep } from '@quorate/core/api/depth';
import { silentLogger } from '@quorate/kit/logger';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { readYaml } from '../config/yaml-source';
import { formProblemOf } from '../main/records';
import { describeRecord } from '../modules/backup/browse/describe-record';
import { keys } from '../platform/store/keys';
import { createCodec } from '../platform/store/records';
import { type AdminSocket, createAdminSocket } from './admin-socket';
import { fakeServices } from './testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from './testing/serve-public';

const fake = fakeServices();
let served: ServedPublic;
let socket: AdminSocket;
let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(path.join(tmpdir(), 'depth-'));
  served = await servePublic({ fake });
  const state = { pid: 1, stage: 'serving' as const, memberName: 'n1', dataDir: '/data', log: [], error: null };
  socket = await createAdminSocket({
    services: () => fake,
    local: { restart: () => undefined, state: () => state },
    logger: silentLogger,
  });
  await socket.listen(path.join(dir, 's'));
});
afterAll(async () => {
  await served.close();
  await socket.close({ graceMs: 100 });
  await rm(dir, { recursive: true, force: true });
});

/** JSON of any form, so many levels deep. */
const nested = fc
  .tuple(
    fc.oneof(
      fc.integer({ min: 1, max: 2 * DEPTH_MAX }),
      fc.constantFrom(DEPTH_MAX - 3, DEPTH_MAX - 2, DEPTH_MAX - 1, DEPTH_MAX, DEPTH_MAX + 1, 2_120),
    ),
    fc.array(fc.constantFrom(['[', ']'], ['{"a":', '}'], ['[1,{"b":[]},', ',"x"]'], ['{"b":{},"a":', '}']), {
      minLength: 1,
      maxLength: 5,
    }),
  )
  .map(([depth, forms]) => {
    const around = Array.from({ length: depth - 1 }, (_, at) => forms[at % forms.length] ?? ['[', ']']);
    const open = around.map(([begin]) => begin).join('');
    const close = around
      .map(([, end]) => end)
      .reverse()
      .join('');
    // The innermost is as deep as what lies beside it in the widest form.
    return { depth, text: `${open}{"n":[[1]]}${close}`, levels: depth + 2 };
  });

type Answer = { readonly status: number; readonly text: string };
const send = async (method: string, where: string, body?: string): Promise<Answer> => {
  const headers = { ...asAdmin, ...(body === undefined ? {} : { 'content-type': 'application/json' }) };
  const response = await fetch(served.url + where, { method, headers, ...(body === undefined ? {} : { body }) });
  return { status: response.status, text: await response.text() };
};
const toSocket = (where: string, body: string): Promise<Answer> =>
  new Promise((resolve, reject) => {
    const request = http.request(
      { socketPath: path.join(dir, 's'), path: where, method: 'POST', headers: { 'content-type': 'application/json' } },
      (response) => {
        let text = '';
        response.on('data', (chunk) => {
          text += String(chunk);
        });
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text }));
      },
    );
    request.on('error', reject);
    request.end(body);
  });

const job = (text: string): string => `{"kind":"report.make","payload":{"in":${text}}}`;
const attempt = '/v1/workers/worker-1234/jobs/job00000001';

/** An address has less room than a body. */
const shortened = (text: string): string => (text.length < 2_000 ? text : `${'['.repeat(2_120)}${']'.repeat(2_120)}`);

/** How each boundary is spoken to, and how many levels stand around what is sent. */
const BOUNDARIES: Readonly<Record<string, readonly [around: number, (text: string) => Promise<Answer>]>> = {
  'a job over REST': [2, (text) => send('POST', '/v1/jobs', job(text))],
  'many jobs over REST': [4, (text) => send('POST', '/v1/jobs/bulk', `{"jobs":[${job(text)}]}`)],
  'a job over tRPC': [2, (text) => send('POST', '/trpc/jobs.enqueue', job(text))],
  'a job in a batch': [
    2,
    (text) => send('POST', '/trpc/jobs.enqueue,jobs.enqueue?batch=1', `{"0":{"kind":"a"},"1":${job(text)}}`),
  ],
  'the input of a query': [
    1,
    (text) => send('GET', `/trpc/jobs.list?input=${encodeURIComponent(`{"x":${shortened(text)}}`)}`),
  ],
  'a schedule': [3, (text) => send('PUT', '/v1/schedules/nightly', `{"timing":{"every":"1h"},"job":${job(text)}}`)],
  'the result of a worker': [1, (text) => send('POST', `${attempt}/complete`, `{"fence":"1","result":${text}}`)],
  'the progress of a worker': [1, (text) => send('POST', `${attempt}/progress`, `{"fence":"1","message":${text}}`)],
  'signing in': [1, (text) => send('POST', '/v1/session', `{"userName":${text}}`)],
  'the admin socket': [2, (text) => toSocket('/trpc/jobs.enqueue', job(text))],
  'what only this host asks': [1, (text) => toSocket('/local/addresses', `{"replicas":${text}}`)],
};

const rulesOf = (yaml: string): string[] => readYaml(yaml, 'f').problems.map(({ rule }) => rule);

describe('what lies deeper than every reader can follow', () => {
  it.each(Object.entries(BOUNDARIES))(
    'is refused in %s, and nothing else is for its depth',
    async (_name, [around, ask]) => {
      await fc.assert(
        fc.asyncProperty(nested, async ({ text, levels }) => {
          const answer = await ask(text);
          expect(answer.text.includes('INPUT_TOO_DEEP')).toBe(around + levels > DEPTH_MAX);
          expect(answer.text).not.toContain('call stack');
        }),
        { numRuns: 25 },
      );
    },
  );

  it('is no record, no configuration, and hidden in a snapshot', () => {
    const codec = createCodec(z.object({ v: z.literal(1), any: z.json() }));
    const kv = (key: string, text: string) => ({
      key,
      value: Buffer.from(text),
      createRevision: 1n,
      modRevision: 1n,
      lease: 0n,
    });
    fc.assert(
      fc.property(nested, ({ text, levels }) => {
        const isDeep = levels + 1 > DEPTH_MAX;
        expect(isTooDeep({ any: JSON.parse(text) })).toBe(isDeep);
        const read = () => codec.decode(kv('/k', `{"v":1,"any":${text}}`));
        if (isDeep) expect(read).toThrow(expect.objectContaining({ code: 'RECORD_UNREADABLE' }));
        else expect(read).not.toThrow();
        if (levels < 3 * DEPTH_MAX)
          expect(rulesOf(`{"etcd":${text}}`)).toEqual(isDeep ? [expect.stringContaining('levels deep')] : []);
        const record = `{"v":1,"kind":"a","queue":"q","payload":${text.startsWith('{') ? text : `{"a":${text}}`}}`;
        const { form } = describeRecord(
          kv(keys.jobs.quarantined('job00000001'), record),
          { secrets: false },
          formProblemOf,
        );
        expect(form).toBe(isTooDeep(JSON.parse(record)) ? 'hidden' : 'json');
      }),
      { numRuns: 100 },
    );
  });

  it.each(['[', '- ', '{a: '])(
    'is refused in a configuration before a document is made of it, whose other faults are not found then: %s',
    (level) => {
      expect(rulesOf(`${level.repeat(3 * DEPTH_MAX)}"open`)).toEqual([expect.stringContaining('levels deep')]);
    },
  );
});
