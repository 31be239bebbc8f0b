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
  verb('cancel', 'Cancel jobs. One that waits is cancelled at once; one that runs is told to end, and may still run for a moment. Needs the role operator.', [
    'quorate job cancel 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
    `quorate job list --queue mail --phase queued --all --json | jq -r '.jobs[].id' | xargs quorate job cancel`,
  ])
    .argument('<job...>', 'ids, as "quorate job list" shows them')
    .action(
      run((session, _options, ids) =>
        eachJob(session, ids, {
          ask: (api, id, at) => api.jobs.cancel.mutate({ id }, at),
          text: (job) => (job.phase === 'running' ? `${job.id} is told to end` : `${job.id} is ${job.phase}`),
        }),
      ),
    );

const jobDeleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete the records of jobs that are over or set aside, before their time. Asks first. Needs the role operator.', [
    'quorate job delete 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
    `quorate job list --phase quarantined --all --json | jq -r '.jobs[].id' | xargs quorate job delete --yes`,
  ])
    .argument('<job...>', 'ids, as "quorate job list" shows them')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, ids) => {
        const what = ids.length === 1 ? `the job ${ids[0]}` : count(new Set(ids).size, 'job');
        if (yes !== true)
          await confirm(session, { word: 'delete', doing: `deleting ${what}`, act: `delete ${what} for good, with history, log and result`, done: 'deleted' });
        await eachJob(session, ids, { ask: (api, id, at) => api.jobs.remove.mutate({ id }, at), text: ({ id, phase }) => `${id} is deleted; it was ${phase}` });
      }),
    );

type JobListOptions = ListOptions & { readonly phase?: JobPhase; readonly queue?: string; readonly kind?: string };
type Page = Pick<z.input<typeof ListJobsInputSchema>, 'limit' | 'cursor'>;

const jobListCommand: AddCommand = (run) =>
  withSearch('id, kind, queue, payload, maker or error', verb('list', 'List jobs: what runs, then what waits, then what is over; newest first within a phase.'))
    .addOption(new Option('--phase <phase>', 'only jobs in this phase').choices([...JOB_PHASES]))
    .option('--queue <queue>', 'only jobs of this queue')
    .option('--kind <kind>', 'only jobs of this kind')
    .addHelpText(
      'after',
      `
Examples:
  quorate job list --phase running --watch
  quorate job list --queue mail --kind http.request --limit 20
  quorate job list --phase failed --all --json | jq -r '.jobs[].id' | xargs quorate job retry`,
    )
    .option('--stranded', 'only those that are ready and that nobody can run')
    .option(...LOCAL)
    .action(
      run(async (session, { phase, queue, kind, stranded, ...options }: JobListOptions & { readonly stranded?: true } & LocalOption) => {
        const client = await session.connect();
        const filter = Object.entries({ phase, queue, kind }).flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]));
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
      }),
    );

type LogOptions = { readonly follow?: boolean; readonly after: string; readonly timestamps?: boolean };
type Read = { readonly client: QuorateClient; readonly id: string; readonly after: number };

const jobLogCommand: AddCommand = (run) =>
  verb('logs', 'Print what a job said while it ran, over all its attempts; the newest 256 KiB are kept. With --json one line per line.', [
    'quorate job log 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --timestamps',
    'quorate job log 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --follow',
    `quorate job log 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --json | jq -r 'select(.stream == "err").text'`,
  ])
    .argument('<job>', 'id, as "quorate job list" shows it')
    .option('--follow', 'go on with each new line until the job is over')
    .option('--after <n>', 'only lines behind the one with this number', '0')
    .option('--timestamps', 'number, time and attempt before each line')
    .action(
      run(async (session, { follow, after, timestamps }: LogOptions, [id = '']) => {
        const wish = { client: await session.connect(), id, after: wholeNumber('--after', after) };
        const print = printer(session, timestamps === true);
        for await (const { lines, dropped } of follow === true ? following(session, wish) : pages(wish)) print(lines, dropped);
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

async function* following(session: Session, { client, id, after }: Read): AsyncGenerator<Pick<JobLog, 'lines' | 'dropped'>> {
  const messages = client.follow(
    JobLogMessageSchema,
    (api, observer) => api.jobs.watchLog.subscribe({ id, ...(after === 0 ? {} : { lastEventId: String(after) }) }, observer),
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
    if (dropped > 0 && !isTold && !isJson) terminal.err(`(${count(dropped, 'older line')} not kept)\n`);
    isTold ||= dropped > 0;
    for (const line of lines) {
      if (line.seq <= lastSeq) continue;
      lastSeq = line.seq;
      terminal.out(isJson ? serialize(line) : logLine(line, hasTimes));
    }
  };
};

const jobRetryCommand: AddCommand = (run) =>
  verb('retry', 'Queue jobs again, now: those that failed, were cancelled or set aside, and those that wait for their next attempt. Needs the role operator.', [
    'quorate job retry 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
    `quorate job list --phase failed --all --json | jq -r '.jobs[].id' | xargs quorate job retry`,
  ])
    .argument('<job...>', 'ids, as "quorate job list" shows them')
    .action(
      run((session, _options, ids) =>
        eachJob(session, ids, {
          ask: (api, id, at) => api.jobs.retry.mutate({ id }, at),
          text: (job) => `${job.id} is ${job.phase}`,
        }),
      ),
    );

const jobShowCommand: AddCommand = (run) =>
  verb('show', 'Show a job: where it stands, each attempt, what came of it.', [
    'quorate job show 1k2j3h4g5f0a5m9x8c7v6b0001a2b3',
    'quorate job show 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --watch',
    'quorate job show 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --json | jq .result',
  ])
    .argument('<job>', 'id, as "quorate job list" shows it')
    .option('--watch', 'go on showing it until it is over')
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
  verb('wait', 'Wait until jobs are over. Exit status: 0 all succeeded, 10 one failed, 11 was cancelled, 12 was set aside, 75 it took too long.', [
    'quorate job wait 1k2j3h4g5f0a5m9x8c7v6b0001a2b3 --timeout 10m && echo done',
    `quorate job wait $(quorate job list --queue mail --all --json | jq -r '.jobs[].id')`,
  ])
    .argument('<job...>', 'ids, as "quorate job list" shows them')
    .option('--timeout <duration>', 'wait no longer than this: 30s, 10m; the jobs go on')
    .action(
      run(async (session, { timeout }: { readonly timeout?: string }, ids) => {
        const timeoutMs = timeout === undefined ? null : parseDurationMs(timeout);
        if (timeout !== undefined && timeoutMs === null)
          throw new AppError('INVALID_INPUT', {
            message: `--timeout ${JSON.stringify(timeout)} is not a duration`,
            hint: 'A whole number and a unit: 500ms, 30s, 15m, 6h, 7d.',
          });
        return awaitJobs(session, { client: await session.connect(), ids: [...new Set(ids)], timeoutMs });
      }),
    );
/** `quorate job …`. */
export const jobCommand = noun('job', 'Jobs: work that any replica does, exactly recorded, also when replicas die.', [
  jobEnqueueCommand,
  jobListCommand,
  jobShowCommand,
  jobLogCommand,
  jobWaitCommand,
  jobCancelCommand,
  jobRetryCommand,
  jobDeleteCommand,
]);
