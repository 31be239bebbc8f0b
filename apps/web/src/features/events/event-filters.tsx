'use client';

// The filter controls of the event log, and the parsing of the filter from the URL.

import { EVENT_TYPES } from '@quorate/core/events/event';
import type { EventFilter } from '@quorate/core/events/event-filter';
import { FilterX } from 'lucide-react';
import type { QueryChanges } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';

const CATEGORY_OPTIONS = [
  { value: 'vm', label: 'VMs' },
  { value: 'node', label: 'Nodes' },
  { value: 'leader', label: 'Leadership' },
  { value: 'member,learner', label: 'Membership' },
  { value: 'join', label: 'Joins' },
  { value: 'token', label: 'Join tokens' },
  { value: 'replica', label: 'Replica starts' },
  { value: 'user', label: 'Users' },
  { value: 'cluster', label: 'Cluster' },
];
const typeOptions = [
  { value: '', label: 'All types' },
  ...CATEGORY_OPTIONS,
  ...EVENT_TYPES.map((type) => ({ value: type as string, label: type as string })),
];

/** Parses the event filter from the query string. Values that the server would reject are dropped or truncated. */
export const readEventFilter = (query: Pick<URLSearchParams, 'get'>): EventFilter => {
  const type = query.get('type') ?? '';
  const readParam = (name: string) => query.get(name)?.slice(0, 128) || undefined;
  return {
    type: typeOptions.some(({ value }) => value === type) && type !== '' ? type : undefined,
    subject: readParam('subject'),
    replica: readParam('replica'),
    text: readParam('q'),
  };
};

export const NO_EVENT_FILTER: QueryChanges = { type: null, subject: null, replica: null, q: null };

type EventFiltersProps = {
  readonly filter: EventFilter;
  /** The names of the cluster's replicas. */
  readonly replicas: readonly string[];
  readonly isEmpty: boolean;
  readonly onChange: (changes: QueryChanges) => void;
};

/** The filter bar of the event log. The filter is stored in the URL. */
export const EventFilters = ({ filter, replicas, isEmpty, onChange }: EventFiltersProps) => {
  const replicaNames =
    filter.replica === undefined || replicas.includes(filter.replica) ? replicas : [...replicas, filter.replica];
  return (
    <search
      aria-label="Filter events"
      className="grid grid-cols-2 items-end gap-3 border-b border-line px-4 py-3 lg:grid-cols-[2fr_1fr_1fr_1fr_auto]"
    >
      <div className="col-span-2 lg:col-span-1">
        <FilterField
          label="Contains"
          placeholder="Name, reason, address…"
          maxLength={128}
          value={filter.text ?? ''}
          onValue={(q) => onChange({ q })}
        />
      </div>
      <SelectField
        label="Type"
        options={typeOptions}
        value={filter.type ?? ''}
        onValue={(type) => onChange({ type })}
      />
      <FilterField
        label="Subject"
        placeholder="Replica, VM, token…"
        maxLength={128}
        value={filter.subject ?? ''}
        onValue={(subject) => onChange({ subject })}
      />
      <SelectField
        label="Reported by"
        options={[{ value: '', label: 'Any replica' }, ...replicaNames.map((name) => ({ value: name, label: name }))]}
        value={filter.replica ?? ''}
        onValue={(replica) => onChange({ replica })}
      />
      <Button
        icon={FilterX}
        disabledReason={isEmpty ? 'No filters are set.' : null}
        onClick={() => onChange(NO_EVENT_FILTER)}
      >
        Clear
      </Button>
    </search>
  );
};
