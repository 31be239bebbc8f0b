'use client';

import { AUDIT_CLASSES } from '@quorate/core/audit/entry';
import { FilterX } from 'lucide-react';
import { useId } from 'react';
import { usePreference } from '../../lib/preference';
import { type TimeZone, timeZonePreference } from '../../lib/time-zone';
import type { QueryChanges } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';
import {
  AUDIT_CLASS_LABELS,
  AUDIT_RESULTS,
  type AuditFilter,
  fromFieldTime,
  isEmptyAuditFilter,
  NO_AUDIT_FILTER,
  toFieldTime,
} from './audit-filter';
import { resultLabel } from './audit-result';

type AuditFiltersProps = { readonly filter: AuditFilter; readonly onChange: (changes: QueryChanges) => void };

const classOptions = [
  { value: '', label: 'All classes' },
  ...AUDIT_CLASSES.map((name) => ({ value: name as string, label: AUDIT_CLASS_LABELS[name] })),
];
const resultOptions = [
  { value: '', label: 'All results' },
  ...AUDIT_RESULTS.map((result) => ({ value: result as string, label: resultLabel(result) })),
];

/** The filter bar of the audit log. The filter is stored in the URL. */
export const AuditFilters = ({ filter, onChange }: AuditFiltersProps) => {
  const zone = usePreference(timeZonePreference);
  return (
    <search
      aria-label="Filter the audit log"
      className="grid grid-cols-2 items-end gap-3 border-b border-line px-4 py-3 md:grid-cols-3 lg:grid-cols-5 2xl:grid-cols-[2fr_1fr_1fr_1fr_1fr_1fr_1fr_1fr_auto]"
    >
      <div className="sm:max-md:col-span-2">
        <FilterField
          label="Contains"
          placeholder="Text in any field"
          maxLength={128}
          value={filter.text ?? ''}
          onValue={(q) => onChange({ q })}
        />
      </div>
      <FilterField
        label="User"
        placeholder="User or token name"
        maxLength={80}
        value={filter.actor ?? ''}
        onValue={(actor) => onChange({ actor })}
      />
      <FilterField
        label="Action prefix"
        placeholder="joinTokens"
        maxLength={80}
        value={filter.action ?? ''}
        onValue={(action) => onChange({ action })}
      />
      <FilterField
        label="Target"
        placeholder="ID or name"
        maxLength={128}
        value={filter.target ?? ''}
        onValue={(target) => onChange({ target })}
      />
      <SelectField
        label="Class"
        options={classOptions}
        value={filter.class ?? ''}
        onValue={(name) => onChange({ class: name })}
      />
      <SelectField
        label="Result"
        options={resultOptions}
        value={filter.result ?? ''}
        onValue={(result) => onChange({ result })}
      />
      <TimeField
        label={`From (${zone === 'utc' ? 'UTC' : 'local'})`}
        zone={zone}
        value={filter.since}
        onValue={(since) => onChange({ since })}
      />
      <TimeField
        label={`To (${zone === 'utc' ? 'UTC' : 'local'})`}
        zone={zone}
        value={filter.until}
        onValue={(until) => onChange({ until })}
      />
      <Button
        icon={FilterX}
        disabledReason={isEmptyAuditFilter(filter) ? 'No filters are set.' : null}
        onClick={() => onChange(NO_AUDIT_FILTER)}
      >
        Clear
      </Button>
    </search>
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
