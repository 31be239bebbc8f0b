'use client';

import type { Queue } from '@quorate/core/api/jobs';
import { ArrowUp, FilterX, Pause, Play } from 'lucide-react';
import { useSelection } from '../../components/bulk/selection';
import { JOB_PHASE_ORDER, jobPhaseLooks } from '../../components/jobs/job-phase';
import { SearchField } from '../../components/list-search';
import { ListFailure } from '../../components/list-state';
import type { QueryChanges } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { ToneMark } from '../../ui/tone-mark';
import { JobBulkBar } from './job-bulk-bar';
import { isFiltered, type JobFilter, NO_FILTER } from './job-filter';
import { JobListBody } from './job-list-body';
import { describeCount } from './queue-sums';
import type { JobList } from './use-job-list';

type JobListPanelProps = {
  readonly list: JobList;
  readonly queues: readonly Queue[];
  readonly onOpen: (id: string) => void;
};

/** The jobs, live at the top and still further down. */
export const JobListPanel = ({ list, queues, onOpen }: JobListPanelProps) => {
  const selection = useSelection(list.jobs, ({ id }) => id);
  return (
    <Panel
      title="Jobs"
      flush
      note={
        <span className="flex flex-wrap items-center gap-x-3">
          {list.query.isPending
            ? null
            : describeCount({ ...list, read: list.jobs.length, hasMore: list.query.hasNextPage })}
          <HoldMark list={list} />
        </span>
      }
      actions={
        <>
          {list.isBehind && (
            <Button size="small" look="primary" icon={ArrowUp} onClick={list.showNew}>
              Show latest
            </Button>
          )}
          <Button size="small" icon={list.isPaused ? Play : Pause} onClick={list.isPaused ? list.showNew : list.pause}>
            {list.isPaused ? 'Resume' : 'Pause'}
          </Button>
        </>
      }
    >
      <JobFilters filter={list.filter} queues={queues.map(({ name }) => name)} onChange={list.changeFilter} />
      <JobBulkBar list={list} selection={selection} />
      <ListFailure
        error={list.query.error}
        what={list.jobs.length > 0 ? 'More jobs' : 'The jobs'}
        onRetry={list.readAgain}
      />
      <JobListBody list={list} selection={selection} onOpen={onOpen} />
    </Panel>
  );
};

const HoldMark = ({ list: { isPaused, isHeld, isBehind } }: { readonly list: JobList }) => (
  <span role="status" aria-label="Job list status" className="flex flex-wrap items-center gap-x-3">
    <ToneMark tone={isHeld ? 'neutral' : 'ok'}>
      {isPaused ? 'Paused' : isHeld ? 'Paused while you browse' : 'Live'}
    </ToneMark>
    {isBehind && <span>updates available</span>}
  </span>
);

type JobFiltersProps = {
  readonly filter: JobFilter /** Names. */;
  readonly queues: readonly string[];
  readonly onChange: (changes: QueryChanges) => void;
};

const STRANDED = 'stranded';
const phaseOptions = [
  { value: '', label: 'All statuses' },
  ...JOB_PHASE_ORDER.map((phase) => ({ value: phase as string, label: jobPhaseLooks[phase].words })),
  { value: STRANDED, label: 'No worker' },
];

/** What narrows the list. It stands in the address. */
const JobFilters = ({ filter, queues, onChange }: JobFiltersProps) => {
  const known = filter.queue === undefined || queues.includes(filter.queue) ? queues : [...queues, filter.queue];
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
        options={[{ value: '', label: 'All queues' }, ...known.map((name) => ({ value: name, label: name }))]}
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
        disabledReason={isFiltered(filter) ? null : 'No filters are set.'}
        onClick={() => onChange(NO_FILTER)}
      >
        Clear
      </Button>
    </search>
  );
};
