import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';
import { createManifestClient, toDocument } from './testing/manifest-client';

let replica: LocalReplica;
const { mutate, waitForReadyNodes } = createApiHelpers(() => replica);

/** Returns a VM whose user data has 3 KB, and 470 KB after decompression. */
const toCostlyVm = (index: number) => {
  const userData = `#cloud-config\nhostname: vm-${index}\npackages:\n${'- nginx-full\n'.repeat(36_000)}`;
  const cloudInit = { userDataBase64: gzipSync(userData).toString('base64') };
  return toDocument('VM', { name: `vm-${index}`, project: 'shop' }, { image: 'tiny', cloudInit });
};

beforeAll(async () => {
  replica = await createLocalReplica('127.0.241.162', 'r0');
  await replica.serve({ node: { enabled: true, accel: 'tcg', allow_shared_user: true } });
  await waitForReadyNodes(1);
}, 120_000);
afterAll(() => replica?.remove());

describe("a project's documents", () => {
  const createDeveloper = (name: string) =>
    createManifestClient(replica, { name, role: 'member', projectRoles: { shop: 'developer' } });
  beforeAll(() => mutate('projects.create', toCreateInput('shop', { budgets: { cpuSecondsPerMinute: 2 } })));

  it('are checked in a parser process until the budget is used up', async () => {
    const client = await createDeveloper('ci');
    const toVm = (user: string) =>
      toDocument(
        'VM',
        { name: 'web', project: 'shop' },
        { image: 'tiny', cloudInit: { user, userData: '#cloud-config' } },
      );
    expect(await client.listProblems([toVm('operator')])).toEqual(['0 spec.cloudInit INVALID_INPUT']);
    expect((await client.plan([toVm('ada')])).problems).toEqual([]);
    await expect(client.plan(Array.from({ length: 200 }, (_, index) => toCostlyVm(index)))).rejects.toThrow(
      /for CPU seconds per minute.*quorate project set shop --budget/,
    );
  });

  it('are rejected before their validation if they have too many values', async () => {
    const client = await createManifestClient(replica, { name: 'bulk', role: 'operator' });
    const labels = Object.fromEntries(Array.from({ length: 30_000 }, (_, index) => [index, 0]));
    expect(await client.listProblems([toDocument('VM', { name: 'web.shop', labels })])).toEqual([
      '0  PAYLOAD_TOO_LARGE',
    ]);
    const submitted = Array.from({ length: 1_000 }, () => ({ steps: new Array(256).fill(0) }));
    await expect(client.runRound([{}], { submitted })).rejects.toThrow('PAYLOAD_TOO_LARGE');
  });

  it('are not parsed if their body is large and their sender is not authenticated', async () => {
    const response = await fetch(`http://${replica.address}:8080/v1/manifests/plan`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '['.repeat(100_000),
    });
    expect(await response.json()).toMatchObject({ code: 'UNAUTHENTICATED' });
  });
});
