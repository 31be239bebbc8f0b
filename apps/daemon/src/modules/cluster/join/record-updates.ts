/** Pure functions that build and update join records for the cluster's side of a join (`cluster-side.ts`). */
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { Joiner, PrepareResponse, ProgressRequest } from '@quorate/core/join/wire';
import type { Stored } from '../../../platform/store/records';

/** The minimum interval between writes of the applied index. The stored index does not need to be current. */
const PROGRESS_WRITE_INTERVAL_MS = 2_000;

type ReservationOptions = {
  tokenId: string;
  from: string;
  nowMs: number;
  phase: 'reserved' | 'checked';
  stored: Stored<JoinRecord> | null;
  checks: PrepareResponse['checks'];
};

/** Builds the record of a join that is not admitted yet. A retry keeps the original start time. */
export const buildReservation = (joiner: Joiner, options: ReservationOptions): JoinRecord => ({
  v: 1,
  id: joiner.joinId,
  phase: options.phase,
  joiner,
  tokenId: options.tokenId,
  from: options.from,
  startedAtMs: options.stored?.value.startedAtMs ?? options.nowMs,
  updatedAtMs: options.nowMs,
  admittedAtMs: null,
  memberId: null,
  appliedIndex: null,
  leaderIndexAtStart: null,
  progressedAtMs: options.nowMs,
  undoneReason: null,
  checks: options.checks,
});

/** Returns the record updated with a progress report. The phase and the applied index never move back. */
export const applyProgressReport = (
  record: JoinRecord,
  report: ProgressRequest,
  options: { nowMs: number; leaderIndex: bigint | null },
): JoinRecord => {
  const hasAdvanced = report.appliedIndex !== null && BigInt(report.appliedIndex) > BigInt(record.appliedIndex ?? '0');
  const isNewPhase = record.phase === 'learner-added' || (record.phase === 'started' && report.phase === 'catching-up');
  return {
    ...record,
    phase: isNewPhase ? report.phase : record.phase,
    appliedIndex: hasAdvanced ? report.appliedIndex : record.appliedIndex,
    leaderIndexAtStart: record.leaderIndexAtStart ?? options.leaderIndex?.toString() ?? null,
    updatedAtMs: options.nowMs,
    progressedAtMs: hasAdvanced || isNewPhase ? options.nowMs : record.progressedAtMs,
  };
};

/** Returns whether an update must be stored: always for a new phase, and at a limited rate for a new index. */
export const shouldPersist = (before: JoinRecord, after: JoinRecord): boolean =>
  before.phase !== after.phase ||
  (after.appliedIndex !== before.appliedIndex && after.updatedAtMs - before.updatedAtMs >= PROGRESS_WRITE_INTERVAL_MS);
