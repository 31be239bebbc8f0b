/** Rows of the kinds that may be put back. */
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { CredentialsRow, UserRow } from '../../../access/users/store';
import type { ScheduleRow } from '../../../jobs/schedules/store';

export const scheduleRow = (name: string, part: Partial<ScheduleRow> = {}): ScheduleRow => ({
  v: 1,
  name,
  timing: { everyMs: 3_600_000 },
  job: { kind: 'http.request', payload: { url: `http://127.0.103.9/${name}` }, queue: 'default', priority: 0 },
  missed: 'all',
  overlap: 'allow',
  isPaused: false,
  createdAtMs: 1,
  createdBy: 'ada',
  edit: 'e1',
  doneMs: 1_000,
  last: null,
  missedTicks: 0,
  problem: null,
  ...part,
});

export const userRow = (id: string, part: Partial<UserRow> = {}): UserRow => ({
  v: 1,
  id,
  userName: `name-${id}`,
  displayName: id,
  role: 'viewer',
  isDisabled: false,
  oidcSubject: null,
  createdAtMs: 1,
  createdBy: 'ada',
  ...part,
});

export const credentialsRow = (id: string, part: Partial<CredentialsRow> = {}): CredentialsRow => ({
  v: 1,
  id,
  password: '$scrypt$ln=17,r=8,p=1$c2FsdA$aGFzaA',
  mustChangePassword: false,
  epoch: 3,
  lastSignInAtMs: 5,
  secondFactor: { sealed: 'qs1.x', confirmedAtMs: 2, lastStep: 9, recovery: ['a'.repeat(64)] },
  pending: null,
  resetTag: 'r',
  ...part,
});

export const queueRow = (name: string, part: Partial<QueueRecord> = {}): QueueRecord => ({
  v: 1,
  name,
  isPaused: false,
  replicaLimit: null,
  clusterLimit: null,
  ...part,
});
