import type { ApiServices } from '../../platform/rpc/services';

const JOB_ID = '00000000site';

/** Creates a site service that reports a lost node with one restorable VM. Its jobs do not exist. */
export const fakeSite = (): ApiServices['site'] => ({
  status: async () => ({
    location: 's3:backups@s3.example.com',
    unreachableNodes: ['old-node'],
    items: [
      { kind: 'vm', name: 'web1', state: 'missing', backedUpAt: '2026-06-06T03:00:00.000Z' },
      { kind: 'file', name: 'notes.txt', state: 'available', backedUpAt: null },
    ],
  }),
  upload: async () => ({ jobId: JOB_ID }),
  restore: async () => ({ jobId: JOB_ID }),
});
