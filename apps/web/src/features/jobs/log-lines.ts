/** Accumulates the streamed lines of a job's log in order, without duplicates and up to a fixed limit. */
import type { JobLogLine, JobLogMessage } from '@quorate/core/api/job-log';

/** The maximum number of lines to keep in memory. Older lines are dropped. */
export const MAX_LOG_LINES = 2_000;

export type LogView = {
  readonly lines: readonly JobLogLine[];
  /** The number of lines that the cluster or the dashboard has dropped. */
  readonly dropped: number;
  /** True if the job has finished, so that no more lines are expected. */
  readonly isFinished: boolean;
};

export const emptyLog: LogView = { lines: [], dropped: 0, isFinished: false };

/**
 * Appends the lines of a stream message. Known lines are skipped, because a line can be sent twice after a failover to
 * another replica.
 */
export const appendLogMessage = (view: LogView, message: JobLogMessage): LogView => {
  const lastSeq = view.lines.at(-1)?.seq ?? 0;
  const added = message.lines.filter(({ seq }) => seq > lastSeq);
  const all = added.length === 0 ? view.lines : [...view.lines, ...added];
  const excess = Math.max(0, all.length - MAX_LOG_LINES);
  return {
    lines: excess === 0 ? all : all.slice(excess),
    dropped: Math.max(view.dropped, message.dropped) + excess,
    isFinished: message.isFinished,
  };
};

/** Joins the lines into plain text for the clipboard. */
export const formatLogText = (lines: readonly JobLogLine[]): string => lines.map(({ text }) => text).join('\n');
