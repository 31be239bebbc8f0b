/** Test fixtures for the kinds of records that can be restored from a backup. */
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { CredentialsRecord, UserRecord } from '../../../access/definitions/user';
import type { ScheduleRecord } from '../../../jobs/schedules/store';

/** Returns an hourly schedule for an HTTP job. */
export const makeSchedule = (name: string, overrides: Partial<ScheduleRecord> = {}): ScheduleRecord => ({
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
  ...overrides,
});

/** Returns an enabled viewer with the username `name-<id>`. */
export const makeUser = (id: string, overrides: Partial<UserRecord> = {}): UserRecord => ({
  v: 1,
  id,
  userName: `name-${id}`,
  displayName: id,
  role: 'viewer',
  isDisabled: false,
  oidcSubject: null,
  createdAtMs: 1,
  createdBy: 'ada',
  ...overrides,
});

/** Returns credentials with a password, 2FA and a recovery code. */
export const makeCredentials = (id: string, overrides: Partial<CredentialsRecord> = {}): CredentialsRecord => ({
  v: 1,
  id,
  password: '$scrypt$ln=17,r=8,p=1$c2FsdA$aGFzaA',
  mustChangePassword: false,
  epoch: 3,
  lastSignInAtMs: 5,
  twoFactor: { ciphertext: 'qs1.x', confirmedAtMs: 2, lastStep: 9, recovery: ['a'.repeat(64)] },
  pending: null,
  resetTag: 'r',
  ...overrides,
});

/** Returns a running queue without limits. */
export const makeQueue = (name: string, overrides: Partial<QueueRecord> = {}): QueueRecord => ({
  v: 1,
  name,
  isPaused: false,
  replicaLimit: null,
  clusterLimit: null,
  ...overrides,
});
