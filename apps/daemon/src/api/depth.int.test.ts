/**
 * Checks that every input boundary enforces the same nesting limit, `DEPTH_MAX`. Deeper input of any shape is rejected
 * with `INPUT_TOO_DEEP`, and accepted input never overflows the stack.
 */
import http from 'node:http';
import path from 'node:path';
import { DEPTH_MAX, isTooDeep } from '@quorate/core/api/depth';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { readYaml } from '../config/yaml-source';
import { validateRecord } from '../main/records';
import { useRealApi } from '../main/testing/real-api';
import { describeRecord } from '../modules/cluster-backups/browse/describe-record';
import { keys } from '../platform/store/keys';
import { createCodec } from '../platform/store/records';

const api = useRealApi('127.0.60.6');

/** Generates JSON text of varying shape. `levels` is its exact nesting depth. */
const nestedJson = fc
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
  .map(([depth, wrapperKinds]) => {
    const wrappers = Array.from(
      { length: depth - 1 },
      (_, index) => wrapperKinds[index % wrapperKinds.length] ?? ['[', ']'],
    );
    const open = wrappers.map(([begin]) => begin).join('');
    const close = wrappers
      .map(([, end]) => end)
      .reverse()
      .join('');
    // The innermost value is at least as deep as the siblings that the wrappers add, so it determines the depth.
    return { depth, text: `${open}{"n":[[1]]}${close}`, levels: depth + 2 };
  });

type TestResponse = { readonly status: number; readonly text: string };
const send = async (method: string, urlPath: string, body?: string): Promise<TestResponse> => {
  const headers = { ...api.as.admin, ...(body === undefined ? {} : { 'content-type': 'application/json' }) };
  const response = await fetch(api.url + urlPath, { method, headers, ...(body === undefined ? {} : { body }) });
  return { status: response.status, text: await response.text() };
};
const sendToSocket = (urlPath: string, body: string): Promise<TestResponse> =>
  new Promise((resolve, reject) => {
    const request = http.request(
      {
        socketPath: path.join(api.replica.dataDir, 's'),
        path: urlPath,
        method: 'POST',
        headers: { 'content-type': 'application/json' },
      },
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

const jobBody = (text: string): string => `{"kind":"report.make","payload":{"in":${text}}}`;
const attemptPath = '/v1/workers/worker-1234/jobs/job00000001';

/** Replaces long JSON with a compact value that is also too deep, because a URL has a lower size limit than a body. */
const shortenForUrl = (text: string): string =>
  text.length < 2_000 ? text : `${'['.repeat(2_120)}${']'.repeat(2_120)}`;

/** For each boundary: the number of levels that the request wraps around the JSON, and a function that sends it. */
const BOUNDARIES: Readonly<Record<string, readonly [around: number, (text: string) => Promise<TestResponse>]>> = {
  'a job over REST': [2, (text) => send('POST', '/v1/jobs', jobBody(text))],
  'many jobs over REST': [4, (text) => send('POST', '/v1/jobs/bulk', `{"jobs":[${jobBody(text)}]}`)],
  'independent jobs over REST': [4, (text) => send('POST', '/v1/jobs/batch', `{"jobs":[${jobBody(text)}]}`)],
  'a job over tRPC': [2, (text) => send('POST', '/trpc/jobs.enqueue', jobBody(text))],
  'a job in a batch': [
    2,
    (text) => send('POST', '/trpc/jobs.enqueue,jobs.enqueue?batch=1', `{"0":{"kind":"a"},"1":${jobBody(text)}}`),
  ],
  'the input of a query': [
    1,
    (text) => send('GET', `/trpc/jobs.list?input=${encodeURIComponent(`{"x":${shortenForUrl(text)}}`)}`),
  ],
  'a schedule': [3, (text) => send('PUT', '/v1/schedules/nightly', `{"timing":{"every":"1h"},"job":${jobBody(text)}}`)],
  'the result of a worker': [1, (text) => send('POST', `${attemptPath}/complete`, `{"fence":"1","result":${text}}`)],
  'the progress of a worker': [1, (text) => send('POST', `${attemptPath}/progress`, `{"fence":"1","message":${text}}`)],
  'the reports of a worker': [
    3,
    (text) => send('POST', '/v1/workers/worker-1234/sync', `{"reports":[{"result":${text}}]}`),
  ],
  'signing in': [1, (text) => send('POST', '/v1/session', `{"userName":${text}}`)],
  'the admin socket': [2, (text) => sendToSocket('/trpc/jobs.enqueue', jobBody(text))],
  'a local endpoint of the admin socket': [1, (text) => sendToSocket('/local/addresses', `{"replicas":${text}}`)],
};

const findYamlProblems = (yaml: string): string[] => readYaml(yaml, 'f').problems.map(({ rule }) => rule);

describe('JSON nesting limit', () => {
  it.each(Object.entries(BOUNDARIES))(
    'rejects exactly the input that is too deep in %s',
    async (_name, [wrapperLevels, sendJson]) => {
      await fc.assert(
        fc.property(nestedJson, async ({ text, levels }) => {
          const response = await sendJson(text);
          expect(response.text.includes('INPUT_TOO_DEEP')).toBe(wrapperLevels + levels > DEPTH_MAX);
          expect(response.text).not.toContain('call stack');
        }),
        { numRuns: 25 },
      );
    },
  );

  it('rejects records and configuration that are too deep, and hides such records when browsing a backup', async () => {
    const codec = createCodec(z.object({ v: z.literal(1), any: z.json() }));
    const kv = (key: string, text: string) => ({
      key,
      value: Buffer.from(text),
      createRevision: 1n,
      modRevision: 1n,
      lease: 0n,
    });
    await fc.assert(
      fc.property(nestedJson, ({ text, levels }) => {
        const isDeep = levels + 1 > DEPTH_MAX;
        expect(isTooDeep({ any: JSON.parse(text) })).toBe(isDeep);
        const read = () => codec.decode(kv('/k', `{"v":1,"any":${text}}`));
        if (isDeep) expect(read).toThrow(expect.objectContaining({ code: 'RECORD_UNREADABLE' }));
        else expect(read).not.toThrow();
        if (levels < 3 * DEPTH_MAX)
          expect(findYamlProblems(`{"etcd":${text}}`)).toEqual(isDeep ? [expect.stringContaining('levels deep')] : []);
        const record = `{"v":1,"kind":"a","queue":"q","payload":${text.startsWith('{') ? text : `{"a":${text}}`}}`;
        const { form } = describeRecord(
          kv(keys.jobs.quarantined('job00000001'), record),
          { secrets: false },
          validateRecord,
        );
        expect(form).toBe(isTooDeep(JSON.parse(record)) ? 'hidden' : 'json');
      }),
      { numRuns: 100 },
    );
  });

  it.each(['[', '- ', '{a: '])(
    'rejects a deeply nested configuration before parsing it, so that no syntax error is reported: %s',
    (level) => {
      expect(findYamlProblems(`${level.repeat(3 * DEPTH_MAX)}"open`)).toEqual([expect.stringContaining('levels deep')]);
    },
  );
});
