import type { ResticBackupRecord } from '../store';

/** Creates the record of a manual backup in the object store, dated on this day of January 2026. */
export const createBackupRecord = (day: number, overrides: Partial<ResticBackupRecord> = {}): ResticBackupRecord => ({
  v: 2,
  id: `backup00000${day}`,
  fence: '7',
  vm: {
    id: '00000000-0000-4000-8000-000000000001',
    name: 'web',
    cpus: 1,
    memoryBytes: 2 ** 24,
    networks: [],
    hasSeed: false,
  },
  takenAtMs: Date.UTC(2026, 0, day),
  takenBy: 'ada',
  wasRunning: true,
  content: {
    snapshotId: 'a'.repeat(64),
    treeId: 'b'.repeat(64),
    files: [],
    wasFrozen: false,
    isIncremental: false,
    readBytes: 2,
    storedBytes: 1,
  },
  phase: 'kept',
  place: { kind: 'object-store', bucket: 's3:backups@example.com' },
  repository: '3fa85f645717',
  verification: null,
  work: null,
  ...overrides,
});
