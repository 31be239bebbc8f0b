// Checks for every kind of record that a create never overwrites, and that an edit changes only what it names.

import { hash } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { toClientError } from '@quorate/client/client-error';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { NAME_TAKEN } from '@quorate/core/errors/app-error';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { declaredProcedures } from '../api/router';
import { createApiHelpers, POLL_OPTIONS } from './testing/api-helpers';
import {
  EDIT_CASES,
  type EditCase,
  IMAGE_FILES,
  POOL_PATH,
  type Request,
  SMALL_VM,
  TAKEN_NAMES,
  WITHOUT_CASE,
} from './testing/edit-cases';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

/** The verbs with which a procedure can give a name to something. */
const CREATES = /\.((create|add|put|import|upload|mount)([A-Z]\w*)?|set|clone|rename|snapshot|grant|mute)$/;
const NAME_IS_TAKEN = /already/;
/** These kinds have no name that the user chooses, have their own error code, or have a dialog that checks the name. */
const WITHOUT_NAME_REASON = ['mutes', 'project members', 'VM disks', 'users', 'SSH keys', 'VM snapshots'];

const procedures = declaredProcedures();
const cases = Object.entries(EDIT_CASES).filter((entry): entry is [string, EditCase] => typeof entry[1] !== 'string');
const BASE_URL = 'http://127.0.214.1:8080';
let replica: LocalReplica;
let token = '';
let api: object;
const { waitForReadyNodes } = createApiHelpers(() => replica);

/** Calls a procedure, and waits for its job. */
const send = async ([procedure, input]: Request) => {
  const { type } = procedures.find((declared) => declared.procedure === procedure) ?? {};
  const target = procedure.split('.').reduce((router, name) => Reflect.get(router, name), api);
  const response = await Reflect.get(target, type === 'query' ? 'query' : 'mutate')(input);
  if (typeof response?.jobId === 'string') await vi.waitFor(() => requireSuccess(response.jobId), POLL_OPTIONS);
  return response;
};

const requireSuccess = async (id: string): Promise<void> =>
  expect(await replica.call('query', 'jobs.show', { id })).toMatchObject({ phase: 'succeeded' });

/** Returns the error of a request that must fail. */
const getRejection = (request: Request) => send(request).then(() => expect.unreachable(request[0]), toClientError);

const read = ({ read: request, pick }: EditCase) =>
  send(request).then(pick, (error: unknown) => void expect(toClientError(error).code).toBe('NOT_FOUND'));

/** Lists the paths at which two records differ, down to the fields of a spec. */
const listChanges = (before: object, after: object, prefix = ''): string[] =>
  Object.keys({ ...before, ...after }).flatMap((key) => {
    const values = [before, after].map((record) => Reflect.get(record, key));
    if (key === 'spec') return listChanges(values[0], values[1], 'spec.');
    return JSON.stringify(values[0]) === JSON.stringify(values[1]) ? [] : [prefix + key];
  });

it('has a case, or a reason, for every route that can create something', () => {
  const requests = [...cases.flatMap(([, { create }]) => create), ...TAKEN_NAMES];
  const updates = Object.keys(EDIT_CASES).map((router) => `${router}.update`);
  const covered = new Set([...requests.map(([procedure]) => procedure), ...updates]);
  const uncovered = procedures
    .filter(
      ({ type, procedure, meta }) => type === 'mutation' && (CREATES.test(procedure) || meta.rest?.method === 'PUT'),
    )
    .flatMap(({ procedure }) => (covered.has(procedure) ? [] : [procedure]));
  expect(uncovered.sort(), 'Add each new route to testing/edit-cases.ts.').toEqual(Object.keys(WITHOUT_CASE).sort());
});

describe.skipIf(installedQemu === null)('on a replica', () => {
  beforeAll(async () => {
    replica = await createLocalReplica('127.0.214.1', 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' } });
    await replica.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery' });
    const created = await replica.call('mutation', 'access.tokens.create', { name: 'test', role: 'admin' });
    token = CreateApiTokenOutputSchema.parse(created).plaintext;
    ({ api } = createQuorateClient({ endpoints: [BASE_URL], credentials: token, learns: false }));
    await Promise.all([waitForReadyNodes(1), mkdir(POOL_PATH)]);
    for (const file of IMAGE_FILES) {
      const body = file.padEnd(2 ** 16);
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/octet-stream' };
      await fetch(`${BASE_URL}/v1/files/${file}/content?sha256=${hash('sha256', body)}`, {
        method: 'PUT',
        headers,
        body,
      });
    }
    for (const name of ['source', 'other']) await send(['vms.create', { metadata: { name }, spec: SMALL_VM }]);
  });
  afterAll(async () => {
    await replica?.remove();
    await rm(POOL_PATH, { recursive: true, force: true });
  });

  describe.each(cases)('%s', (kind, entry) => {
    const { create, edit, remove } = entry;

    it('accepts one of two concurrent creates, and rejects a later one without a change', async () => {
      const results = await Promise.allSettled(create.map(send));
      const errors = results.flatMap((result) => (result.status === 'rejected' ? [toClientError(result.reason)] : []));
      // A VM accepts one job at a time.
      expect(errors.map(({ message }) => message)).toEqual([expect.stringMatching(/already|busy/)]);
      const created = await read(entry);
      expect(created).toBeDefined();
      const { message, hint, data } = await getRejection(create[results[0]?.status === 'rejected' ? 0 : 1]);
      expect(message).toMatch(NAME_IS_TAKEN);
      if (!WITHOUT_NAME_REASON.includes(kind)) expect(data).toMatchObject({ reason: NAME_TAKEN });
      expect(hint).not.toMatch(/modified/);
      expect(await read(entry)).toEqual(created);
    });

    if (edit === undefined) return;
    it('changes only the edited field, and neither overwrites a later change nor recreates the record', async () => {
      const before = (await read(entry)) ?? {};
      await send(edit.request(before));
      const after = (await read(entry)) ?? {};
      expect(listChanges(before, after).sort()).toEqual([...edit.changes].sort());
      if (edit.needsVersion) expect((await getRejection(edit.request(before))).code).toMatch(/^(CONFLICT|STALE_EDIT)$/);
      if (remove === undefined) return;
      await send(remove);
      expect((await getRejection(edit.request(after))).message).toMatch(/does not exist|no longer exists/);
      expect(await read(entry)).toBeUndefined();
    });
  });

  it.for(TAKEN_NAMES)('rejects a taken name in %s', async ([procedure, input]) => {
    const { message, hint, data } = await getRejection([procedure, input]);
    expect(data).toMatchObject({ reason: NAME_TAKEN });
    expect(message).toMatch(NAME_IS_TAKEN);
    expect(hint).not.toMatch(/modified/);
  });

  it('takes the conditions as headers, and still creates or replaces without them', async () => {
    const put = async (path: string, body: object, condition: Readonly<Record<string, string>> = {}) => {
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...condition };
      const method = path.includes('settings') ? 'PATCH' : 'PUT';
      return fetch(`${BASE_URL}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
    };
    const putCatalog = (host: string, condition?: Record<string, string>) =>
      put('image-catalogs/rest', { url: `https://${host}.test/` }, condition);
    expect((await putCatalog('a', { 'if-match': '*' })).status).toBe(412);
    const etag = (await putCatalog('a', { 'if-none-match': '*' })).headers.get('etag') ?? '';
    expect((await putCatalog('b', { 'if-none-match': '*' })).status).toBe(412);
    expect((await putCatalog('b')).status).toBe(200);
    expect((await putCatalog('c', { 'if-match': etag })).status).toBe(412);
    expect((await put('kv/keys/rest', { value: 'a' }, { 'if-none-match': '*' })).status).toBe(400);

    const setQuota = (count: string, condition?: Record<string, string>) =>
      put('settings/cluster', { set: { 'vms.quota_count': count } }, condition);
    const condition = { 'if-match': (await setQuota('50')).headers.get('etag') ?? '' };
    expect((await setQuota('60', condition)).status).toBe(200);
    expect((await setQuota('70', condition)).status).toBe(412);
  });
});
