import { type JobLog, type JobLogLine, JobLogMessageSchema, JobLogSchema } from '@quorate/core/api/job-log';
import { type Job, JobSchema, type ListJobsInputSchema, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { parseDurationMs } from '@quorate/core/config/duration';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import { Option } from 'commander';
import type { z } from 'zod';
import type { Api, QuorateClient } from '../client';
import { errorJson, errorText } from '../print-error';
import type { Session } from '../session';
import { jobView } from '../view/job';
import { logLine } from '../view/job-log';
import { jobsView } from '../view/jobs';
import { olderLine, oneLine } from '../view/table';
import { count } from '../view/words';
import { type AddCommand, confirm, noun, show, verb, wholeNumber } from './command';
import { jobEnqueueCommand } from './job-enqueue';
import { awaitJobs, followJob } from './job-outcome';
import { consistencyOf, LOCAL, type LocalOption } from './local';
import { type ListOptions, showPages, withSearch } from './paging';
import { CLEAR, tellLost } from './watch';

type Act = {
  readonly ask: (api: Api, id: string, at: { readonly signal: AbortSignal }) => Promise<unknown>;
  /** What was done, for people. */
  readonly text: (job: Job) => string;
};

/** Does it to each job, in order. One that refuses does not keep the others from it: it is told, and the first refusal is thrown at the end. */
const eachJob = async (session: Session, ids: readonly string[], { ask, text }: Act): Promise<void> => {
  const { terminal, isJson, signal } = session;
  const client = await session.connect();
  const refusals: AppError[] = [];
  for (const id of new Set(ids)) {
    try {
      const job = await client.ask(JobSchema, (api, at) => ask(api, id, at));
      terminal.out(isJson ? session.serialize(job) : `${oneLine(text(job))}\n`);
    } catch (thrown) {
      signal.throwIfAborted();
      refusals.push(toAppError(thrown));
    }
  }
  const [first, ...others] = refusals;
  for (const other of others) terminal.err(isJson ? errorJson(other) : errorText(other));
  if (first !== undefined) throw first;
};

const jobCancelCommand: AddCommand = (run) =>
  verb(
    'cancel',
    'Cancel jobs. Waiting jobs are canceled immediately, and running jobs may take a moment to stop. Requires the operator role.',
    [
      'quorate job cancel 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
      `quorate job list --queue mail --phase queued --all --json | jq -r '.jobs[].id' | xargs quorate job cancel`,
    ],
  )
    .argument('<job...>', 'job IDs, as shown by "quorate job list"')
    .action(
      run((session, _options, ids) =>
        eachJob(session, ids, {
          ask: (api, id, at) => api.jobs.cancel.mutate({ id }, at),
          text: (job) =>
            job.phase === 'running' ? `requested cancellation of ${job.id}` : `${job.id} is ${job.phase}`,
        }),
      ),
    );

const jobDeleteCommand: AddCommand = (run) =>
  verb(
    'delete',
    'Delete finished or quarantined jobs before their retention period ends. Requires the operator role.',
    [
      'quorate job delete 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
      `quorate job list --phase quarantined --all --json | jq -r '.jobs[].id' | xargs quorate job delete --yes`,
    ],
  )
    .argument('<job...>', 'job IDs, as shown by "quorate job list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, ids) => {
        const what = ids.length === 1 ? `job ${ids[0]}` : count(new Set(ids).size, 'job');
        if (yes !== true)
          await confirm(session, {
            word: 'delete',
            doing: `deleting ${what}`,
            act: `permanently delete ${what}, including history, logs and results`,
            done: 'deleted',
          });
        await eachJob(session, ids, {
          ask: (api, id, at) => api.jobs.remove.mutate({ id }, at),
          text: ({ id, phase }) => `deleted ${id} (${phase})`,
        });
      }),
    );

type JobListOptions = ListOptions & { readonly phase?: JobPhase; readonly queue?: string; readonly kind?: string };
type Page = Pick<z.input<typeof ListJobsInputSchema>, 'limit' | 'cursor'>;

const jobListCommand: AddCommand = (run) =>
  withSearch(
    'ID, kind, queue, payload, creator or error',
    verb(
      'list',
      'List jobs. Running jobs are listed first, followed by waiting and finished jobs, newest first in each phase.',
    ),
  )
    .addOption(new Option('--phase <phase>', 'filter by job phase').choices([...JOB_PHASES]))
    .option('--queue <queue>', 'filter by queue')
    .option('--kind <kind>', 'filter by job kind')
    .addHelpText(
      'after',
      `
Examples:
  quorate job list --phase running --watch
  quorate job list --queue mail --kind http.request --limit 20
  quorate job list --phase failed --all --json | jq -r '.jobs[].id' | xargs quorate job retry`,
    )
    .option('--stranded', 'show only jobs that are ready to run but have no matching worker')
    .option(...LOCAL)
    .action(
      run(
        async (
          session,
          { phase, queue, kind, stranded, ...options }: JobListOptions & { readonly stranded?: true } & LocalOption,
        ) => {
          const client = await session.connect();
          const filter = Object.entries({ phase, queue, kind }).flatMap(([name, value]) =>
            value === undefined ? [] : [`--${name} ${value}`],
          );
          return showPages(session, options, {
            read: async (page: Page) => {
              const ask = (cursor: string | undefined) =>
                client.ask(ListJobsOutputSchema, (api, at) =>
                  api.jobs.list.query({ ...page, cursor, phase, queue, kind, stranded, ...consistencyOf(options) }, at),
                );
              let found = await ask(page.cursor);
              // A replica looks through so many jobs a call: that none of these fits does not say that none does.
              while (found.jobs.length === 0 && found.nextCursor !== null) found = await ask(found.nextCursor);
              return found;
            },
            join: (before, next) => ({ ...next, jobs: [...before.jobs, ...next.jobs] }),
            view: ({ jobs, nextCursor }) =>
              jobsView(jobs, session.terminal.now(), session.terminal) +
              olderLine(['job list', ...filter, ...(stranded ? ['--stranded'] : [])].join(' '), nextCursor),
          });
        },
      ),
    );

type LogOptions = { readonly follow?: boolean; readonly after: string; readonly timestamps?: boolean };
type Read = { readonly client: QuorateClient; readonly id: string; readonly after: number };

const jobLogCommand: AddCommand = (run) =>
  verb(
    'logs',
    'Print the logs of all attempts of a job. Only the last 256 KiB of the log is kept. With --json, prints one JSON object per log line.',
    [
      'quorate job logs 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --timestamps',
      'quorate job logs 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --follow',
      `quorate job logs 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --json | jq -r 'select(.stream == "err").text'`,
    ],
  )
    .argument('<job>', 'job ID, as shown by "quorate job list"')
    .option('--follow', 'stream new log lines until the job finishes')
    .option('--after <n>', 'show only log lines after this line number', '0')
    .option('--timestamps', 'prefix each line with its line number, time and attempt')
    .action(
      run(async (session, { follow, after, timestamps }: LogOptions, [id = '']) => {
        const wish = { client: await session.connect(), id, after: wholeNumber('--after', after) };
        const print = printer(session, timestamps === true);
        for await (const { lines, dropped } of follow === true ? following(session, wish) : pages(wish))
          print(lines, dropped);
      }),
    );

async function* pages({ client, id, after }: Read): AsyncGenerator<Pick<JobLog, 'lines' | 'dropped'>> {
  for (let next: number | null = after; next !== null; ) {
    const from: number = next;
    const page: JobLog = await client.ask(JobLogSchema, (api, at) => api.jobs.log.query({ id, after: from }, at));
    yield page;
    next = page.nextAfter;
  }
}

async function* following(
  session: Session,
  { client, id, after }: Read,
): AsyncGenerator<Pick<JobLog, 'lines' | 'dropped'>> {
  const messages = client.follow(
    JobLogMessageSchema,
    (api, observer) =>
      api.jobs.watchLog.subscribe({ id, ...(after === 0 ? {} : { lastEventId: String(after) }) }, observer),
    { onLost: tellLost(session) },
  );
  for await (const message of messages) {
    yield message;
    if (message.isOver) return;
  }
}

/** Prints each line once, in order; says once on standard error how many older ones are gone. */
const printer = ({ terminal, isJson, serialize }: Session, hasTimes: boolean) => {
  let lastSeq = 0;
  let isTold = false;
  return (lines: readonly JobLogLine[], dropped: number): void => {
    if (dropped > 0 && !isTold && !isJson) terminal.err(`(${count(dropped, 'older line')} discarded)\n`);
    isTold ||= dropped > 0;
    for (const line of lines) {
      if (line.seq <= lastSeq) continue;
      lastSeq = line.seq;
      terminal.out(isJson ? serialize(line) : logLine(line, hasTimes));
    }
  };
};

const jobRetryCommand: AddCommand = (run) =>
  verb(
    'retry',
    'Retry failed, canceled or quarantined jobs, or skip the backoff delay of jobs waiting to retry. Requires the operator role.',
    [
      'quorate job retry 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
      `quorate job list --phase failed --all --json | jq -r '.jobs[].id' | xargs quorate job retry`,
    ],
  )
    .argument('<job...>', 'job IDs, as shown by "quorate job list"')
    .action(
      run((session, _options, ids) =>
        eachJob(session, ids, {
          ask: (api, id, at) => api.jobs.retry.mutate({ id }, at),
          text: (job) => `${job.id} is ${job.phase}`,
        }),
      ),
    );

const jobShowCommand: AddCommand = (run) =>
  verb('show', 'Show the status, attempts and result of a job.', [
    'quorate job show 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
    'quorate job show 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --watch',
    'quorate job show 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --json | jq .result',
  ])
    .argument('<job>', 'job ID, as shown by "quorate job list"')
    .option('--watch', 'keep refreshing the output until the job finishes')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }, [id = '']) => {
        const { terminal, isJson } = session;
        const client = await session.connect();
        const text = (job: Parameters<typeof jobView>[0]) => jobView(job, terminal.now());
        if (watch !== true) {
          const job = await client.ask(JobSchema, (api, at) => api.jobs.show.query({ id }, at));
          return show(session, job, () => text(job));
        }
        let isFirst = true;
        for await (const job of followJob(session, { client, id, deadline: null })) {
          if (!isJson && terminal.isOutTty) terminal.out(CLEAR);
          else if (!isJson && !isFirst) terminal.out('\n');
          isFirst = false;
          terminal.out(isJson ? session.serialize(job) : text(job));
        }
      }),
    );

const jobWaitCommand: AddCommand = (run) =>
  verb(
    'wait',
    'Wait for jobs to finish. Exits with status 0 if all jobs succeeded, 10 if a job failed, 11 if a job was canceled, 12 if a job was quarantined, or 75 on timeout.',
    [
      'quorate job wait 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --timeout 10m && echo done',
      `quorate job wait $(quorate job list --queue mail --all --json | jq -r '.jobs[].id')`,
    ],
  )
    .argument('<job...>', 'job IDs, as shown by "quorate job list"')
    .option('--timeout <duration>', 'maximum time to wait, such as 30s or 10m (the jobs are not canceled on timeout)')
    .action(
      run(async (session, { timeout }: { readonly timeout?: string }, ids) => {
        const timeoutMs = timeout === undefined ? null : parseDurationMs(timeout);
        if (timeout !== undefined && timeoutMs === null)
          throw new AppError('INVALID_INPUT', {
            message: `--timeout ${JSON.stringify(timeout)} is not a valid duration`,
            hint: 'Use a whole number followed by a unit, such as 500ms, 30s, 15m, 6h or 7d.',
          });
        return awaitJobs(session, { client: await session.connect(), ids: [...new Set(ids)], timeoutMs });
      }),
    );
/** `quorate job …`. */
export const jobCommand = noun('job', 'Enqueue, inspect and manage background jobs.', [
  jobEnqueueCommand,
  jobListCommand,
  jobShowCommand,
  jobLogCommand,
  jobWaitCommand,
  jobCancelCommand,
  jobRetryCommand,
  jobDeleteCommand,
]);
