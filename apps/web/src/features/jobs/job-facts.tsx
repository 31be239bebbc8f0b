import type { Job } from '@quorate/core/api/jobs';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { Fact } from '../../ui/fact';
import { JobDependencies } from './job-dependencies';

/** Shows a job's metadata: its queue, priority, creator, times and dependencies. */
export const JobFacts = ({ job }: { readonly job: Job }) => (
  <dl className="grid grid-cols-2 gap-x-6 gap-y-3">
    <Fact name="Queue">
      <PageLink
        href={`/jobs?queue=${encodeURIComponent(job.queue)}`}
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
