/**
 * Keeps the jobs that a worker holds, from their claim until the cluster has acknowledged their outcome, and collects
 * what must be reported about them. A job is in at most one request at a time, so its log precedes its outcome.
 */
import type { AssignedJob } from '@quorate/core/api/workers';
import type { AppError } from '@quorate/core/errors/app-error';
import type { Report, WorkerRun } from './worker-api';
import { type Outcome, toInvalidResult } from './worker-attempt';

/** The minimum time between two reports of a running job. */
const PROGRESS_INTERVAL_MS = 250;
/** The limits of one request. JSON can escape a character with six bytes, and a replica accepts 2 MiB. */
const REQUEST_LIMITS = { reports: 1_000, chars: 200_000 } as const;
const REPORT_OVERHEAD_CHARS = 100;
/** The limits for the log lines of one report. A replica keeps only the last 64 KiB of a report. */
const LINE_LIMITS = { count: 200, chars: 16_000 } as const;
const MAX_LINE_CHARS = 4_096;
const MAX_PROGRESS_CHARS = 256;
/** The log that a job may have waiting. Further lines are dropped and counted. A job's stored log has this size too. */
const MAX_UNSENT_LOG_CHARS = 256 * 1024;
const LINE_OVERHEAD_CHARS = 24;

type Line = { readonly stream: 'out' | 'err'; readonly text: string };

export type HeldJob = {
  readonly job: AssignedJob;
  readonly receivedAtMs: number;
  readonly controller: AbortController;
  outcome: Outcome | null;
  progress: Pick<Report, 'percent' | 'message'> | null;
  lines: Line[];
  logChars: number;
  droppedLines: number;
  isInRequest: boolean;
  /** True if the job's report was in a request that the cluster rejected as invalid. The next report is sent alone. */
  isSuspect: boolean;
  reportedAtMs: number;
};
/** The reports of one request, by job. */
export type TakenReports = ReadonlyMap<HeldJob, Report>;

/** Creates the table of held jobs. `onChange` is called when there is something new to report. */
export const createHeldJobs = (now: () => number, onChange: () => void) => {
  const held = new Map<string, HeldJob>();
  const unreported = new Set<HeldJob>();
  const isHeld = (entry: HeldJob): boolean => held.get(entry.job.id) === entry;
  const markChanged = (entry: HeldJob): void => {
    if (!isHeld(entry)) return;
    unreported.add(entry);
    onChange();
  };
  const forget = (entry: HeldJob): void => {
    unreported.delete(entry);
    if (isHeld(entry)) held.delete(entry.job.id);
  };

  return {
    byId: held as ReadonlyMap<string, HeldJob>,
    isHeld,
    forget,
    hasUnreported: (): boolean => unreported.size > 0,
    add: (job: AssignedJob): HeldJob => {
      const entry = newHeldJob(job, now());
      held.set(job.id, entry);
      return entry;
    },
    finish: (entry: HeldJob, outcome: Outcome): void => {
      entry.outcome = outcome;
      markChanged(entry);
    },
    /** Returns the functions with which a handler reports. Calls after the handler has finished are ignored. */
    reporterFor: (entry: HeldJob): Pick<WorkerRun, 'progress' | 'log'> => ({
      progress: (update) => {
        if (entry.outcome !== null) return;
        entry.progress = { ...entry.progress, ...toValidProgress(update) };
        markChanged(entry);
      },
      log: (text, stream) => {
        if (entry.outcome !== null) return;
        for (const line of String(text).split('\n')) addLine(entry, line, stream === 'err' ? 'err' : 'out');
        markChanged(entry);
      },
    }),
    /**
     * Takes the reports for one request. Pass the result to `acknowledge`, `restore` or `isolate` afterward. A suspect
     * report never shares a request with another report or with a claim.
     */
    take: (request: 'with-claim' | 'reports-only'): TakenReports => {
      const taken = new Map<HeldJob, Report>();
      const nowMs = now();
      let chars = 0;
      for (const entry of unreported) {
        if (taken.size >= REQUEST_LIMITS.reports || chars >= REQUEST_LIMITS.chars) break;
        const isTooSoon = entry.outcome === null && Math.abs(nowMs - entry.reportedAtMs) < PROGRESS_INTERVAL_MS;
        if (entry.isInRequest || isTooSoon) continue;
        if (entry.isSuspect && (request === 'with-claim' || taken.size > 0)) continue;
        const logCharsBefore = entry.logChars;
        const report = takeReport(entry);
        taken.set(entry, report);
        chars += REPORT_OVERHEAD_CHARS + (entry.outcome?.chars ?? 0) + (report.message?.length ?? 0);
        chars += logCharsBefore - entry.logChars;
        entry.isInRequest = true;
        entry.reportedAtMs = nowMs;
        if (entry.lines.length === 0) unreported.delete(entry);
        if (entry.isSuspect) break;
      }
      return taken;
    },
    /** Records that the cluster has processed these reports. */
    acknowledge: (taken: TakenReports): void => {
      for (const [entry, report] of taken) {
        entry.isInRequest = false;
        entry.isSuspect = false;
        if (report.outcome !== undefined) forget(entry);
      }
      if (unreported.size > 0) onChange();
    },
    /** Returns the reports of a failed request, so that they are sent again. */
    restore: (taken: TakenReports): void => {
      for (const [entry, report] of taken) {
        restoreReport(entry, report);
        markChanged(entry);
      }
    },
    /**
     * Handles a request that was rejected as invalid, so that one report cannot block the others. Each report is sent
     * again alone. If a lone report is rejected, its progress and log lines are dropped, and its result fails the job.
     */
    isolate: (taken: TakenReports, { code, message }: AppError): void => {
      for (const [entry, report] of taken) {
        if (!entry.isSuspect) restoreReport(entry, report);
        else if (report.result !== undefined) entry.outcome = toInvalidResult(code, `was rejected: ${message}`);
        entry.isInRequest = false;
        entry.isSuspect = true;
        if (entry.outcome !== null || entry.progress !== null || entry.lines.length > 0) markChanged(entry);
      }
    },
  };
};
export type HeldJobs = ReturnType<typeof createHeldJobs>;

const newHeldJob = (job: AssignedJob, receivedAtMs: number): HeldJob => ({
  job,
  receivedAtMs,
  controller: new AbortController(),
  outcome: null,
  progress: null,
  lines: [],
  logChars: 0,
  droppedLines: 0,
  isInRequest: false,
  isSuspect: false,
  reportedAtMs: Number.NEGATIVE_INFINITY,
});

/** Limits progress to what the API accepts, because one invalid report would fail the request of many jobs. */
const toValidProgress = ({ percent, message }: Parameters<WorkerRun['progress']>[0]): HeldJob['progress'] => ({
  ...(percent === undefined
    ? {}
    : { percent: percent !== null && Number.isFinite(percent) ? Math.min(100, Math.max(0, percent)) : null }),
  ...(message === undefined ? {} : { message: String(message).slice(0, MAX_PROGRESS_CHARS) }),
});

const charsOf = ({ text }: Line): number => text.length + LINE_OVERHEAD_CHARS;

const pushLine = (entry: HeldJob, line: Line): void => {
  entry.lines.push(line);
  entry.logChars += charsOf(line);
};

/** Adds a line. If too much is waiting, the oldest lines are dropped, because the end of a log matters most. */
const addLine = (entry: HeldJob, text: string, stream: Line['stream']): void => {
  pushLine(entry, { stream, text: text.slice(0, MAX_LINE_CHARS) });
  while (entry.logChars > MAX_UNSENT_LOG_CHARS) {
    entry.logChars -= charsOf(entry.lines.shift() as Line);
    entry.droppedLines += 1;
  }
};

const takeLines = (entry: HeldJob): Line[] => {
  const text = `${entry.droppedLines} log lines were dropped, because the handler wrote faster than they could be sent`;
  const lines: Line[] = entry.droppedLines === 0 ? [] : [{ stream: 'err', text }];
  entry.droppedLines = 0;
  for (let chars = 0; entry.lines.length > 0 && lines.length < LINE_LIMITS.count && chars < LINE_LIMITS.chars;) {
    const line = entry.lines.shift() as Line;
    chars += charsOf(line);
    entry.logChars -= charsOf(line);
    lines.push(line);
  }
  return lines;
};

/** Builds a job's next report. The outcome is included only once no log lines remain. */
const takeReport = (entry: HeldJob): Report => {
  const report: Report = { jobId: entry.job.id, fence: entry.job.fence };
  if (entry.lines.length > 0) report.lines = takeLines(entry);
  Object.assign(report, entry.outcome !== null && entry.lines.length === 0 ? entry.outcome.fields : entry.progress);
  entry.progress = null;
  return report;
};

const restoreReport = (entry: HeldJob, { lines = [], percent, message }: Report): void => {
  entry.isInRequest = false;
  const restored = lines as Line[];
  entry.lines = [...restored, ...entry.lines];
  for (const line of restored) entry.logChars += charsOf(line);
  if (percent !== undefined || message !== undefined) entry.progress = { percent, message, ...entry.progress };
};
