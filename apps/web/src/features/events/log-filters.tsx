import { AUDIT_CLASSES } from '@quorate/core/audit/entry';
import type { EventFilter } from '@quorate/core/events/event-filter';
import { FilterX } from 'lucide-react';
import { useId } from 'react';
import { memberLabel, sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { usePreference } from '../../lib/preference';
import { type TimeZone, timeZonePreference } from '../../lib/time-zone';
import type { QueryChanges } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { Segmented } from '../../ui/segmented';
import { SelectField } from '../../ui/select-field';
import { AUDIT_CLASS_LABELS, AUDIT_RESULTS, type AuditFilter, fromFieldTime, toFieldTime } from './audit-filter';
import { resultLabel } from './audit-result';
import { AUDIT_PARAMS, EVENT_PARAMS } from './log-query';
import type { Log } from './use-log';

const SOURCES = [
  { value: '', label: 'Everything' },
  { value: 'requests', label: 'Changes by users' },
  { value: 'events', label: 'Events' },
] as const;
const TYPE_OPTIONS = [
  { value: '', label: 'All types' },
  { value: 'vm', label: 'VMs' },
  { value: 'node', label: 'Hosts' },
  { value: 'pool,storage', label: 'Storage' },
  { value: 'network', label: 'Networks' },
  { value: 'leader,member,learner,replica', label: 'Control plane' },
  { value: 'join,token', label: 'Joins' },
  { value: 'user', label: 'Users' },
  { value: 'cluster', label: 'Cluster' },
];
const CLASS_OPTIONS = [
  { value: '', label: 'All classes' },
  ...AUDIT_CLASSES.map((name) => ({ value: name as string, label: AUDIT_CLASS_LABELS[name] })),
];
const RESULT_OPTIONS = [
  { value: '', label: 'All results' },
  ...AUDIT_RESULTS.map((result) => ({ value: result as string, label: resultLabel(result) })),
];

const NO_SOURCE_FILTER = Object.fromEntries([...EVENT_PARAMS, ...AUDIT_PARAMS].map((name) => [name, null]));

/** The filter bar of the log. Choosing one of the two logs adds the filters that only this log has. */
export const LogFilters = ({ log: { filter, changeFilter, canReadAudit } }: { readonly log: Log }) => {
  const { only, events, audit } = filter;
  const isFiltered = [...Object.values(events), ...Object.values(audit)].some((value) => value !== undefined);
  // The choice of the log may be implied by a filter, and must outlast that filter.
  const onChange = (changes: QueryChanges): void => changeFilter({ only, ...changes });
  return (
    <search aria-label="Filter the log" className="flex flex-col gap-2 border-b border-line px-4 py-2">
      <div className="flex flex-wrap items-center gap-3">
        <div className="min-w-0 grow basis-56 sm:max-w-96">
          <FilterField
            label="Search"
            isLabelHidden
            placeholder="Search: Name, reason or address"
            maxLength={128}
            value={events.text ?? ''}
            onValue={(q) => onChange({ q })}
          />
        </div>
        {canReadAudit && (
          <Segmented
            label="Show"
            segments={SOURCES}
            value={only}
            onChange={(source) => changeFilter({ ...NO_SOURCE_FILTER, only: source })}
          />
        )}
        {isFiltered && (
          <Button icon={FilterX} onClick={() => onChange({ ...NO_SOURCE_FILTER, q: null })}>
            Clear
          </Button>
        )}
      </div>
      {only !== '' && (
        <div className="grid grid-cols-2 items-end gap-3 md:grid-cols-4 xl:grid-cols-7">
          {only === 'events' && <EventFields filter={events} onChange={onChange} />}
          {only === 'requests' && <AuditFields filter={audit} onChange={onChange} />}
        </div>
      )}
    </search>
  );
};

type FieldsProps<Filter> = { readonly filter: Filter; readonly onChange: (changes: QueryChanges) => void };

/** Adds a value from a link to the options, so that the field can show it. */
const withValue = (options: typeof TYPE_OPTIONS, value = '') =>
  options.some((option) => option.value === value) ? options : [...options, { value, label: value }];

const EventFields = ({ filter, onChange }: FieldsProps<EventFilter>) => {
  const hosts = sortMembers(usePageContext().status.members).map(memberLabel);
  const hostOptions = [{ value: '', label: 'Any host' }, ...hosts.map((name) => ({ value: name, label: name }))];
  return (
    <>
      <SelectField
        label="Type"
        options={withValue(TYPE_OPTIONS, filter.type)}
        value={filter.type ?? ''}
        onValue={(type) => onChange({ type })}
      />
      <FilterField
        label="Subject"
        maxLength={128}
        value={filter.subject ?? ''}
        onValue={(subject) => onChange({ subject })}
      />
      <SelectField
        label="Reported by"
        options={withValue(hostOptions, filter.replica)}
        value={filter.replica ?? ''}
        onValue={(replica) => onChange({ replica })}
      />
    </>
  );
};

const AuditFields = ({ filter, onChange }: FieldsProps<AuditFilter>) => {
  const zone = usePreference(timeZonePreference);
  const zoneName = zone === 'utc' ? 'UTC' : 'local';
  return (
    <>
      <FilterField label="User" maxLength={80} value={filter.actor ?? ''} onValue={(actor) => onChange({ actor })} />
      <FilterField
        label="Action prefix"
        placeholder="vms"
        maxLength={80}
        value={filter.action ?? ''}
        onValue={(action) => onChange({ action })}
      />
      <FilterField
        label="Target"
        maxLength={128}
        value={filter.target ?? ''}
        onValue={(target) => onChange({ target })}
      />
      <SelectField
        label="Class"
        options={CLASS_OPTIONS}
        value={filter.class ?? ''}
        onValue={(name) => onChange({ class: name })}
      />
      <SelectField
        label="Result"
        options={RESULT_OPTIONS}
        value={filter.result ?? ''}
        onValue={(result) => onChange({ result })}
      />
      <TimeField
        label={`From (${zoneName})`}
        zone={zone}
        value={filter.since}
        onValue={(since) => onChange({ since })}
      />
      <TimeField label={`To (${zoneName})`} zone={zone} value={filter.until} onValue={(until) => onChange({ until })} />
    </>
  );
};

type TimeFieldProps = {
  readonly label: string;
  readonly zone: TimeZone;
  readonly value: string | undefined;
  readonly onValue: (value: string | null) => void;
};

/** A native date and time input in the preferred time zone. */
const TimeField = ({ label, zone, value, onValue }: TimeFieldProps) => {
  const id = useId();
  return (
    <div className="flex min-w-0 flex-col gap-1 max-sm:col-span-2">
      <label htmlFor={id} className="text-xs font-medium text-soft">
        {label}
      </label>
      <input
        id={id}
        type="datetime-local"
        // The input is uncontrolled and reports on blur, because each keystroke would produce a different time. The key
        // remounts it when the parent changes the value.
        key={`${value ?? ''} ${zone}`}
        defaultValue={toFieldTime(value, zone)}
        onBlur={(event) => {
          const next = fromFieldTime(event.target.value, zone);
          if (next !== (value ?? null)) onValue(next);
        }}
        onKeyDown={(event) => event.key === 'Enter' && event.currentTarget.blur()}
        className="h-8 w-full min-w-0 rounded-md border border-field bg-surface px-2 text-sm"
      />
    </div>
  );
};
