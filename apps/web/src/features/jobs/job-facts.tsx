import type { Job } from '@quorate/core/api/jobs';
import { useQueries } from '@tanstack/react-query';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatShortId } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Fact } from '../../ui/fact';
import { jobQuery } from './job-queries';

type DependencyQuery = {
  readonly data?: { readonly phase: Parameters<typeof JobPhaseLabel>[0]['phase'] } | undefined;
  readonly error: unknown;
};

/** Shows a job's metadata: its queue, priority, creator, times and dependencies. */
export const JobFacts = ({ job }: { readonly job: Job }) => (
  <dl className="grid grid-cols-2 gap-x-6 gap-y-3">
    <Fact name="Queue">
      <PageLink
        href={pageLink('/jobs', { queue: job.queue })}
        className="underline decoration-field underline-offset-4 hover:decoration-current"
      >
        {job.queue}
      </PageLink>
    </Fact>
    <Fact name="Priority">
      {job.priority} {job.priority === 5 ? '(normal)' : job.priority < 5 ? '(high)' : '(low)'}
    </Fact>
    <Fact name="Created">
      <TimeText at={job.createdAt} /> by {job.createdBy}
    </Fact>
    <Fact name="Attempts">
      {job.attempts} of {job.maxAttempts}
    </Fact>
    {job.startedAt !== null && (
      <Fact name="Last started">
        <TimeText at={job.startedAt} />
      </Fact>
    )}
    {job.endedAt !== null && (
      <Fact name="Finished">
        <TimeText at={job.endedAt} />
      </Fact>
    )}
    {job.replica !== null && <Fact name="Pinned to host">{job.replica}</Fact>}
    {job.uniqueKey !== null && (
      <Fact name="Unique key" wide>
        <code className="font-mono text-xs wrap-anywhere">{job.uniqueKey}</code>
      </Fact>
    )}
    {job.after.length > 0 && (
      <Fact name="Depends on" wide>
        <JobDependencies ids={job.after} />
      </Fact>
    )}
  </dl>
);

/** Lists the jobs that a job depends on, each with its current phase. */
const JobDependencies = ({ ids }: { readonly ids: readonly string[] }) => {
  const trpc = useTRPC();
  const queries = useQueries({ queries: ids.map((id) => jobQuery(trpc, id)) });
  return (
    <ul aria-label="Depends on" className="flex flex-wrap gap-x-4 gap-y-1">
      {ids.map((id, index) => (
        <li key={id} className="inline-flex items-center gap-2">
          <PageLink
            href={pageLink('/jobs', { id })}
            title={id}
            className="font-mono text-xs underline decoration-field underline-offset-4 hover:decoration-current"
          >
            {formatShortId(id)}
          </PageLink>
          <DependencyPhase query={queries[index]} />
        </li>
      ))}
    </ul>
  );
};

const DependencyPhase = ({ query }: { readonly query: DependencyQuery | undefined }) => {
  if (query?.data) return <JobPhaseLabel phase={query.data.phase} />;
  if (query?.error)
    return (
      <span className="text-xs text-soft">
        {toApiFailure(query.error).code === 'NOT_FOUND' ? 'Deleted or expired' : 'Unknown'}
      </span>
    );
  return null;
};
