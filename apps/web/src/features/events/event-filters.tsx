'use client';

import { EVENT_TYPES } from '@quorate/core/events/event';
import type { EventFilter } from '@quorate/core/events/event-filter';
import { FilterX } from 'lucide-react';
import type { QueryChanges } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';

const nouns = [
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
  ...nouns,
  ...EVENT_TYPES.map((type) => ({ value: type as string, label: type as string })),
];

/** From the query string; what the server would refuse is left out. */
export const readEventFilter = (query: Pick<URLSearchParams, 'get'>): EventFilter => {
  const type = query.get('type') ?? '';
  const part = (name: string) => query.get(name)?.slice(0, 128) || undefined;
  return {
    type: typeOptions.some(({ value }) => value === type) && type !== '' ? type : undefined,
    subject: part('subject'),
    replica: part('replica'),
    text: part('q'),
  };
};

export const NO_FILTER: QueryChanges = { type: null, subject: null, replica: null, q: null };

type EventFiltersProps = {
  readonly filter: EventFilter;
  /** Names of the replicas that there are. */
  readonly replicas: readonly string[];
  readonly isEmpty: boolean;
  readonly onChange: (changes: QueryChanges) => void;
};

/** What narrows the log. It stands in the address. */
export const EventFilters = ({ filter, replicas, isEmpty, onChange }: EventFiltersProps) => {
  const known =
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
        options={[{ value: '', label: 'Any replica' }, ...known.map((name) => ({ value: name, label: name }))]}
        value={filter.replica ?? ''}
        onValue={(replica) => onChange({ replica })}
      />
      <Button
        icon={FilterX}
        disabledReason={isEmpty ? 'No filters are set.' : null}
        onClick={() => onChange(NO_FILTER)}
      >
        Clear
      </Button>
    </search>
  );
};
