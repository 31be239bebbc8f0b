import type { ApiResource, ApiResourceKind } from '@quorate/core/api/resources';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import type { Labels } from '@quorate/core/resources/metadata';
import type { ResourceApi } from '../../platform/resources/resource-api';
import type { ApiServices } from '../../platform/rpc/services';

const fakeKind = (kind: ApiResourceKind, name: string): ResourceApi => {
  let resource: ApiResource = {
    kind,
    metadata: { name, project: 'default', labels: {}, description: '', generation: 1, resourceVersion: '1' },
    spec: {},
    status: { report: null, reportedAt: null, observedGeneration: 0, conditions: [] },
  };
  const select = (selector: string | undefined) =>
    compileSelector(selector)(resource.metadata.labels) ? [resource] : [];
  const get = async (requested: string): Promise<ApiResource> => {
    if (requested !== name) throw new AppError('NOT_FOUND', { message: `${kind} ${requested} does not exist` });
    return resource;
  };
  return {
    get,
    list: async ({ selector }) => ({ items: select(selector), nextCursor: null, unreadable: [] }),
    watch: async function* (selector) {
      yield { isReset: true, isSynced: true, changed: select(selector), deleted: [] };
    },
    update: async (input) => {
      const { metadata } = await get(input.name);
      const entries = Object.entries({ ...metadata.labels, ...input.labels }).filter(([, value]) => value !== null);
      const labels = Object.fromEntries(entries) as Labels;
      const description = input.description ?? metadata.description;
      resource = { ...resource, metadata: { ...metadata, labels, description } };
      return resource;
    },
  };
};

/** Creates an in-memory resource API with one resource of each kind. */
export const fakeResources = (): ApiServices['resources'] => ({
  vm: fakeKind('vm', 'web1'),
  node: fakeKind('node', 'quorate-0'),
  pool: fakeKind('pool', 'shared'),
  image: fakeKind('image', 'debian-13'),
  'load-balancer': fakeKind('load-balancer', 'shop'),
  network: fakeKind('network', 'office'),
  'security-group': fakeKind('security-group', 'db'),
  'vm-backup-policy': fakeKind('vm-backup-policy', 'nightly'),
});
