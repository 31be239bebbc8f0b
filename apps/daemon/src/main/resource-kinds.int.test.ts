// Tests the rules that hold for every kind of resource, on a replica that is also a node.

import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { ResourceKind } from '@quorate/core/api/resources';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { restOperations } from '../api/rest/operations';
import { getInputSchema } from '../api/testing/input-fields';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';
import { createManifestClient, type ManifestClient } from './testing/manifest-client';
import { seedBridge, seedProject } from './testing/project-fixture';

const KINDS = Object.entries<ResourceKind>(RESOURCE_KINDS);
let replica: LocalReplica;
let manifests: ManifestClient;
const { mutate, query, waitForReadyNodes } = createApiHelpers(() => replica);

const list = async ({ listSchema, router }: ResourceKind) => (await query(listSchema, `${router}.list`)).items;

/** Returns the fields of `spec` that the kind's update accepts, or null if the kind has no update. */
const toUpdateSpec = ({ router, example }: ResourceKind, spec: unknown): object | null => {
  const update = restOperations().find(({ procedure }) => procedure === `${router}.update`);
  if (update === undefined) return null;
  const fields = Object(getInputSchema({ inputs: [update.input] }).properties?.spec).properties;
  // The example supplies the required fields that a response can omit.
  return Object.fromEntries(Object.entries({ ...example.spec, ...Object(spec) }).filter(([field]) => field in fields));
};

describe.skipIf(installedQemu === null)('every kind of resource', { timeout: 60_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica('127.0.178.2', 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' } });
    await waitForReadyNodes(1);
    await seedBridge(replica);
    await mutate('pools.create', toCreateInput('fast', { path: replica.poolsDir, nodes: ['n1'] }));
    await mutate('devices.create', toCreateInput('gpu', { type: 'pci', mappings: [], projects: ['default'] }));
    await Promise.all(['default', 'shop'].map((project) => seedProject(replica, project, 'app')));
    manifests = await createManifestClient(replica, { name: 'admin', role: 'admin' });
  }, 100_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
  });

  it.for(KINDS)('returns manifests that change nothing: %s', async ([router, kind], { skip }) => {
    const items = await list(kind);
    skip(items.length === 0, 'the fixture has no such resource');
    for (const { fullName } of items.map(({ metadata }) => metadata)) {
      const response = await replica.call('query', `${router}.get`, { name: fullName });
      expect
        .soft(await manifests.plan([response]), fullName)
        .toMatchObject({ problems: [], resources: [{ name: fullName, action: 'none', changes: [] }] });
    }
  });

  it.for(KINDS)('rejects every write with an outdated version: %s', async ([router, kind], { skip }) => {
    const resource = (await list(kind)).find(({ metadata }) => !metadata.isBuiltIn);
    if (resource === undefined) return skip('the fixture has no such resource');
    const { fullName: name, resourceVersion } = resource.metadata;
    await mutate(`${router}.setMetadata`, { name, description: 'current' });

    const spec = toUpdateSpec(kind, resource.spec);
    const requests = {
      setMetadata: { name, resourceVersion, description: 'outdated' },
      ...(spec && { update: { name, metadata: { resourceVersion, description: 'outdated' }, spec } }),
      delete: { name, resourceVersion },
    };
    for (const [operation, input] of Object.entries(requests))
      await expect(mutate(`${router}.${operation}`, input), operation).rejects.toThrow(
        `${kind.noun} ${name} was changed by another request`,
      );
    expect(await query(kind.resourceSchema, `${router}.get`, { name })).toMatchObject({
      metadata: { description: 'current' },
      spec: resource.spec,
    });
  });
});
