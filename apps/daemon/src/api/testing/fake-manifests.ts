import { API_VERSION } from '@quorate/core/api/resources';
import type { ApiServices } from '../../platform/rpc/services';

/** Creates a manifests service that finds no changes, and exports an empty document for any name. */
export const fakeManifests = (): ApiServices['manifests'] => ({
  plan: async () => ({ resources: [], problems: [] }),
  apply: async () => ({ state: 'done', resources: [], problems: [], submitted: [] }),
  export: async ({ kinds: [kind = 'VM'] = [], name }) => ({
    documents: name === undefined ? [] : [{ apiVersion: API_VERSION, kind, metadata: { name }, spec: {} }],
  }),
});
