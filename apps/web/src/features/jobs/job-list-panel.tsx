import type { Queue } from '@quorate/core/api/jobs';
import { ArrowUp, FilterX, Pause, Play } from 'lucide-react';
import { useSelection } from '../../components/bulk/selection';
import { JOB_PHASE_ORDER, JOB_PHASE_STYLES } from '../../components/jobs/job-phase';
import { SearchField } from '../../components/list-search';
import { ListFailure } from '../../components/list-state';
import type { QueryChanges } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { StatusLabel } from '../../ui/status-label';
import { JobBulkBar } from './job-bulk-bar';
import { hasJobFilter, type JobFilter, NO_JOB_FILTER } from './job-filter';
import { JobListBody } from './job-list-body';
import { describeCount } from './queue-sums';
import type { JobList } from './use-job-list';

type JobListPanelProps = {
  readonly list: JobList;
  readonly queues: readonly Queue[];
  readonly onOpen: (id: string) => void;
};

/**
 * The job list with its filters and bulk actions. The list updates live while it is scrolled to the top, and freezes
 * when the user scrolls down.
 */
export const JobListPanel = ({ list, queues, onOpen }: JobListPanelProps) => {
  const selection = useSelection(list.jobs, ({ id }) => id);
  const counts = list.project === undefined ? list.counts : null;
  return (
    <Panel
      title="Jobs"
      flush
      note={
        <span className="flex flex-wrap items-center gap-x-3">
          {list.query.isPending
            ? null
            : describeCount({ ...list, counts, loadedCount: list.jobs.length, hasMore: list.query.hasNextPage })}
          <LiveStatus list={list} />
        </span>
      }
      actions={
        <>
          {list.hasUpdates && (
            <Button size="small" variant="primary" icon={ArrowUp} onClick={list.showLatest}>
              Show latest
            </Button>
          )}
          <Button
            size="small"
            icon={list.isPaused ? Play : Pause}
            onClick={list.isPaused ? list.showLatest : list.pause}
          >
            {list.isPaused ? 'Resume' : 'Pause'}
          </Button>
        </>
      }
    >
      <JobFilters filter={list.filter} queues={queues.map(({ name }) => name)} onChange={list.changeFilter} />
      <JobBulkBar list={list} selection={selection} />
      <ListFailure
        error={list.query.error}
        subject={list.jobs.length > 0 ? 'More jobs' : 'The jobs'}
        onRetry={list.retry}
      />
      <JobListBody list={list} selection={selection} onOpen={onOpen} />
    </Panel>
  );
};

const LiveStatus = ({ list: { isPaused, isFrozen, hasUpdates } }: { readonly list: JobList }) => (
  <span role="status" aria-label="Job list status" className="flex flex-wrap items-center gap-x-3">
    <StatusLabel tone={isFrozen ? 'neutral' : 'ok'}>
      {isPaused ? 'Paused' : isFrozen ? 'Paused while you browse' : 'Live'}
    </StatusLabel>
    {hasUpdates && <span>updates available</span>}
  </span>
);

type JobFiltersProps = {
  readonly filter: JobFilter;
  /** The names of the queues. */
  readonly queues: readonly string[];
  readonly onChange: (changes: QueryChanges) => void;
};

const STRANDED = 'stranded';
const phaseOptions = [
  { value: '', label: 'All statuses' },
  ...JOB_PHASE_ORDER.map((phase) => ({ value: phase as string, label: JOB_PHASE_STYLES[phase].label })),
  { value: STRANDED, label: 'No worker' },
];

/** The filter controls of the job list. Their values are stored in the URL. */
const JobFilters = ({ filter, queues, onChange }: JobFiltersProps) => {
  const queueNames = filter.queue === undefined || queues.includes(filter.queue) ? queues : [...queues, filter.queue];
  return (
    <search
      aria-label="Filter jobs"
      className="grid grid-cols-2 items-end gap-3 border-b border-line px-4 py-3 lg:grid-cols-[1fr_1fr_1fr_2fr_auto]"
    >
      <SelectField
        label="Status"
        options={phaseOptions}
        value={filter.stranded ? STRANDED : (filter.phase ?? '')}
        onValue={(phase) => onChange(phase === STRANDED ? { phase: null, stranded: '1' } : { phase, stranded: null })}
      />
      <SelectField
        label="Queue"
        options={[{ value: '', label: 'All queues' }, ...queueNames.map((name) => ({ value: name, label: name }))]}
        value={filter.queue ?? ''}
        onValue={(queue) => onChange({ queue })}
      />
      <FilterField
        label="Kind"
        placeholder="http.request"
        maxLength={63}
        value={filter.kind ?? ''}
        onValue={(kind) => onChange({ kind })}
      />
      <SearchField placeholder="ID, payload or error" />
      <Button
        icon={FilterX}
        disabledReason={hasJobFilter(filter) ? null : 'No filters are set.'}
        onClick={() => onChange(NO_JOB_FILTER)}
      >
        Clear
      </Button>
    </search>
  );
};
