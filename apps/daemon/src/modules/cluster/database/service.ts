/** Opens the room: what fills the database, getting its space back on demand, before it is full, and when it is. */

import type { DatabaseUsage, Defragmented, ReclaimState } from '@quorate/core/api/database';
import type { Member } from '@quorate/core/cluster/member';
import type { EtcdEnding } from '@quorate/core/endings/endings';
import { isAppError } from '@quorate/core/errors/app-error';
import { type ErrorCode, isErrorCode } from '@quorate/core/errors/codes';
import { quotaAtStart } from '@quorate/core/health/database-room';
import { type DefragmentRequest, type DefragmentResponse, DefragmentResponseSchema } from '@quorate/core/join/wire';
import { formatBytes } from '@quorate/core/text/format';
import type { CallOptions } from '@quorate/etcd/api';
import { requireVoter } from '@quorate/etcd/require-voter';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/api';
import type { AuditDraft } from '../../../platform/audit/store';
import type { Here } from '../../../platform/context';
import type { CommitOptions } from '../../../platform/store/txn';
import type { EnqueueOne } from '../../jobs/queue/service';
import type { WithClusterStores } from '../stores';
import { createAutoReclaim } from './auto-reclaim';
import { createFamilySizes, type FamilySizes } from './family-sizes';
import { createOwnDefragment } from './own-defragment';
import { createReclaim, type Reclaim } from './reclaim';
import { createReclaimWhenFull } from './reclaim-when-full';

const LOOK_EVERY_MS = 60_000;
/** The entry waits for an election if need be. */
const AUDIT_MS = 10_000;
/** The other side answers within 15 s, done or not. */
const ASK_MS = 40_000;
const ASK_PAUSE_MS = 500;
const ASK_TRIES = 5;
const TURN_SECONDS = 600;
const SERVES_EVERY_MS = 100;
const SERVES_MS = 500;

type MaintenanceHere = Pick<
  Here,
  'client' | 'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'self' | 'signal'
> &
  WithClusterStores & {
    /** As the database grows; null: not known, or it does not grow. */
    readonly fullInMs: () => number | null;
  };

type Given = {
  /** Ends etcd and begins it anew. */
  readonly renewEtcd: (why: EtcdEnding) => void;
  /** The process of etcd that runs now. */
  readonly etcdProcess: () => unknown;
  /** Writes one entry of the audit log. */
  readonly appendAudit: (
    record: Omit<AuditDraft, 'at' | 'code' | 'replica'> & { readonly code: ErrorCode | null },
    write: CommitOptions,
  ) => Promise<unknown>;
};

/** Who asks; its audit entry is written when it is over, because before nothing may be writable. */
export type ReclaimAsked = { readonly actor: AuditDraft['actor']; readonly from: string; readonly requestId: string };

export const openMaintenanceRoom = (here: MaintenanceHere, given: Given) => {
  const { clock, config, etcd, observer, self, signal } = here;
  const { quota_backend_bytes: quotaBytes } = config.etcd;
  const logger = here.logger.child({ component: 'database-maintenance' });
  const members = () => observer.feed.get().members;
  const own = createOwnDefragment({
    etcd: { ...etcd, defragment: (call) => defragmentOwn(here, given, call) },
    clock,
    makeRoom: (bytes) => makeRoom(here, given, bytes),
  });
  const defragment = (member: Member, at: AbortSignal): Promise<Defragmented> => {
    const run = randomHex(8);
    return untilDone(() => (member.isSelf ? own.ask(run, at) : askPeer(here, { member, run }, at)), at);
  };
  const by = `reclaim ${self().name}`;
  const takeTurn = (at: AbortSignal) => here.stores.maintenance.begin({ ttlSeconds: TURN_SECONDS, by }, at);
  const reclaim = createReclaim({
    etcd,
    clock,
    logger,
    replica: self().name,
    quotaBytes,
    members,
    defragment,
    takeTurn,
    signal,
  });
  const whenFull = createReclaimWhenFull({ etcd, events: here.events, logger, observer, self, signal }, reclaim);
  return {
    /** For other replicas: null while there is nothing to tell. */
    told: reclaim.told,
    /** Reads every record of this member, within bounds of time. */
    usage: createUsage(here),
    /** Begins, or tells of what is under way; works while the database is full. */
    reclaim: (asked: ReclaimAsked): ReclaimState => {
      const elsewhere = newestState(here, reclaim);
      if (elsewhere.phase === 'running' && elsewhere.replica !== self().name) return elsewhere;
      return reclaim.start((end) => writeDown(here, { asked, end, appendAudit: given.appendAudit }));
    },
    /** The newest, on whichever replica. */
    reclaimState: (): ReclaimState => newestState(here, reclaim),
    /** For whoever was refused a change because the database is full: true once another try makes sense. */
    untilRoom: async (at: AbortSignal): Promise<boolean> =>
      config.maintenance.auto_defragment && (await whenFull.untilRoom(at)),
    /** Reclaims by itself from now on, where the configuration says so. Ends with this run. */
    follow: (enqueue: EnqueueOne): void => {
      if (!config.maintenance.auto_defragment) return;
      const enqueueOnce = async (
        ...[job, idempotencyKey, at]: Parameters<Parameters<typeof createAutoReclaim>[0]['enqueue']>
      ): Promise<string> =>
        (await enqueue(job, { by: 'quorate', identity: 'auto-reclaim', idempotencyKey, signal: at })).job.id;
      whenFull.follow();
      const run = createAutoReclaim({ clock, logger, members, quotaBytes, enqueue: enqueueOnce });
      runLoop({ name: 'automatic defragmentation', everyMs: LOOK_EVERY_MS, signal, logger, run });
    },
    /** Defragments this member for another voter. Throws FORBIDDEN to whom is none. */
    defragment: async (
      { run }: DefragmentRequest,
      peer: PeerIdentity,
      at: AbortSignal,
    ): Promise<DefragmentResponse> => {
      await requireVoter(etcd, peer.memberName, at);
      return { done: await own.ask(run, at) };
    },
  };
};
export type MaintenanceRoom = ReturnType<typeof openMaintenanceRoom>;

/** What is in use is as large as the quota, and nothing is taken: etcd begins anew, with the room that it gets at a start (`quotaAtStart`). */
const makeRoom = async (here: MaintenanceHere, given: Given, databaseBytes: number): Promise<void> => {
  const { config, etcd, signal } = here;
  const { quota_backend_bytes: quotaBytes } = config.etcd;
  if (
    quotaAtStart(quotaBytes, databaseBytes) === quotaBytes ||
    !(await etcd.alarms({ signal })).some(({ kind }) => kind === 'NOSPACE')
  )
    return;
  await renewed(here, given, 'database-full');
};

/** The etcd of a standby refuses that while it serves, and does it when it starts. */
const defragmentOwn = (here: MaintenanceHere, given: Given, call: CallOptions | undefined): Promise<void> =>
  here.observer.feed.get().servedBy.role === 'standby'
    ? renewed(here, given, 'standby-defragments')
    : here.etcd.defragment(call);

const renewed = async (
  { etcd, signal }: MaintenanceHere,
  { etcdProcess, renewEtcd }: Given,
  why: EtcdEnding,
): Promise<void> => {
  const before = etcdProcess();
  renewEtcd(why);
  const serves = async () =>
    etcdProcess() !== before && (await etcd.status({ signal, timeoutMs: SERVES_MS }).catch(() => null)) !== null;
  while (!(await serves())) await systemClock.sleep(SERVES_EVERY_MS, signal);
};

const askPeer = async (
  { client }: MaintenanceHere,
  { member, run }: { member: Member; run: string },
  signal: AbortSignal,
): Promise<Defragmented | null> => {
  const answer = await client().call({
    url: member.replicaUrl ?? '',
    method: 'POST',
    path: '/v1/replica/defragment',
    body: { run },
    schema: DefragmentResponseSchema,
    signal,
    timeoutMs: ASK_MS,
  });
  return answer.done;
};

/** Asks again while it goes on; a connection that broke in between is no end. */
const untilDone = async (ask: () => Promise<Defragmented | null>, signal: AbortSignal): Promise<Defragmented> => {
  for (let failed = 0; ; ) {
    try {
      const done = await ask();
      if (done !== null) return done;
    } catch (error) {
      failed += 1;
      if (!isAppError(error, 'DAEMON_UNREACHABLE') || failed >= ASK_TRIES) throw error;
    }
    await systemClock.sleep(ASK_PAUSE_MS, signal);
  }
};

const createUsage = (here: MaintenanceHere): ((signal: AbortSignal) => Promise<DatabaseUsage>) => {
  const sizes = createFamilySizes({ etcd: here.etcd, clock: systemClock, signal: here.signal });
  // Whoever looks because the database has filled up, or after making room, is not told of the time before.
  const tenths = (): number =>
    Math.floor((10 * Number(here.observer.etcdStatus()?.dbInUseBytes ?? 0n)) / here.config.etcd.quota_backend_bytes);
  return async (signal) => usageOf(here, await sizes(tenths(), signal));
};

const usageOf = (
  { config, fullInMs, observer, self }: MaintenanceHere,
  { families, isComplete, ageMs }: FamilySizes,
): DatabaseUsage => {
  const { members, healthChecks } = observer.feed.get();
  const status = observer.etcdStatus();
  return {
    replica: self().name,
    quotaBytes: config.etcd.quota_backend_bytes,
    members: members.map(({ id, name, dbSizeBytes }) => ({ id, name, sizeBytes: dbSizeBytes })),
    inUseBytes: status === null ? null : Number(status.dbInUseBytes),
    fullInMs: fullInMs(),
    isFull: healthChecks.some(({ code }) => code === 'ALARM_NOSPACE'),
    families: [...families],
    isComplete,
    countedAgoMs: ageMs,
  };
};

/** Of this replica and of all that are heard, the one that began last. */
const newestState = ({ observer }: MaintenanceHere, reclaim: Reclaim): ReclaimState => {
  const heard = observer.members().flatMap(({ id }) => observer.heard(id)?.status.reclaim ?? []);
  return heard.reduce(
    (newest, one) => ((one.startedAt ?? '') > (newest.startedAt ?? '') ? one : newest),
    reclaim.state(),
  );
};

type Ended = Pick<Given, 'appendAudit'> & { readonly asked: ReclaimAsked; readonly end: ReclaimState };

/** Event and audit entry, now that something can be written again; where it still cannot, the log of this replica has it. */
const writeDown = async (
  { events, self, signal }: MaintenanceHere,
  { asked, end, appendAudit }: Ended,
): Promise<void> => {
  const { actor, from, requestId } = asked;
  const { kind, name, id, role } = actor;
  if (end.phase === 'done')
    events.record({
      type: 'database.defragmented',
      subject: self().name,
      detail: `Requested by ${name}. ${summaryOf(end) === '' ? 'No member was defragmented.' : `Database size on ${summaryOf(end)}`}`,
    });
  const record = {
    actor: { kind, name, id, role },
    from,
    action: 'database.defragment',
    target: '',
    input: '{}',
    requestId,
    before: null,
  };
  const result = end.phase === 'done' ? ('done' as const) : ('failed' as const);
  await appendAudit(
    { ...record, after: JSON.stringify({ summary: summaryOf(end) }), result, code: codeOf(end) },
    { signal, totalMs: AUDIT_MS },
  );
};

const codeOf = ({ error }: ReclaimState): ErrorCode | null =>
  error !== null && isErrorCode(error.code) ? error.code : null;

const summaryOf = ({ steps }: ReclaimState): string =>
  steps
    .flatMap(({ what, member, bytesBefore, bytesAfter }) =>
      what === 'defragment' && bytesBefore !== null && bytesAfter !== null
        ? [`${member}: ${formatBytes(bytesBefore)} → ${formatBytes(bytesAfter)}`]
        : [],
    )
    .join(', ');
