// The filters and the order of the VM list. They are stored in the URL, so that a filtered list can be shared.

import { type VmSort, VmSortSchema, VmStateFilterSchema } from '@quorate/core/api/vms';
import { LabelSelectorSchema } from '@quorate/core/resources/label-selector';
import { compareNames } from '@quorate/core/resources/names';
import { type VmState, VmStateSchema } from '@quorate/core/vms/vm';
import { SlidersHorizontal } from 'lucide-react';
import { useId, useState } from 'react';
import { searchInput, useSearch } from '../../components/list-search';
import { useIsMember } from '../../lib/project-context';
import { updateListQuery, useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';
import { formatSort, parseSort, type Sort } from '../../ui/table-sort';
import { VM_STATE_DISPLAY } from './describe-vm';

/** The filter parameters of `vms.list`. A filter that is not set is omitted. */
export type VmFilter = {
  readonly search?: string;
  readonly node?: string;
  readonly state?: VmState | 'unreachable';
  readonly selector?: string;
};

const STATE_OPTIONS = [
  { value: '', label: 'All states' },
  ...VmStateSchema.options.map((state) => ({ value: state, label: VM_STATE_DISPLAY[state].label })),
  { value: 'unreachable', label: 'unreachable' },
];

/** Reads the filter from the URL. An unknown state is ignored. The selector can be invalid, and replaces the search. */
export const useVmFilter = (): VmFilter => {
  const [query] = useQueryParams();
  const node = query.get('node');
  const state = VmStateFilterSchema.safeParse(query.get('state')).data;
  const selector = query.get('selector')?.trim();
  const search = useSearch();
  return {
    ...(selector ? { selector } : searchInput(search)),
    ...(node ? { node } : {}),
    ...(state ? { state } : {}),
  };
};

/** Reads and writes the list's order, which the URL has as `sort=memory`, or as `sort=-memory` if it is descending. */
export const useVmSort = () => {
  const [query] = useQueryParams();
  const inUrl = parseSort(query.get('sort'));
  const id = VmSortSchema.safeParse(inUrl?.id).data;
  return {
    value: inUrl === null || id === undefined ? null : { id, desc: inUrl.desc },
    onChange: (sort: Sort | null) => updateListQuery({ sort: formatSort(sort) }),
  };
};

/** The orders that a phone offers, where the list has no column headings. */
const SORT_OPTIONS: readonly { readonly value: '' | VmSort | `-${VmSort}`; readonly label: string }[] = [
  { value: '', label: 'Sort by name' },
  { value: 'state', label: 'Sort by state' },
  { value: 'node', label: 'Sort by host' },
  { value: '-cpuUsage', label: 'Highest CPU usage first' },
  { value: '-memory', label: 'Most memory first' },
  { value: 'lastBackup', label: 'Oldest backup first' },
];

/** Returns whether the API would reject the filter's label selector. */
export const hasInvalidSelector = ({ selector = '' }: VmFilter): boolean =>
  !LabelSelectorSchema.safeParse(selector).success;

type VmFiltersProps = { readonly filter: VmFilter; readonly nodeNames: readonly string[] };

/** Only a label selector has these characters. A plain word is searched for, also in the labels. */
const SELECTOR_SYNTAX = /[=!(,]/;

/** The search field, which also accepts a label selector, and the filters for state and host, which a phone collapses. */
export const VmFilters = ({ filter, nodeNames }: VmFiltersProps) => {
  const [query] = useQueryParams();
  const [isOpen, setIsOpen] = useState(false);
  const activeCount = [filter.state, filter.node].filter(Boolean).length;
  const isMember = useIsMember();
  const errorId = useId();
  const isInvalid = hasInvalidSelector(filter);
  const nodeOptions = [...new Set(['', filter.node ?? '', ...nodeNames])]
    .sort(compareNames)
    .map((name) => ({ value: name, label: name || 'All hosts' }));
  return (
    <search aria-label="Search VMs" className="flex min-w-0 grow flex-wrap items-center gap-2 [&_label]:sr-only">
      <div className="min-w-0 grow basis-56 sm:max-w-80">
        <FilterField
          type="search"
          label="Search"
          placeholder="Name, IP address or label=value"
          autoCapitalize="none"
          aria-invalid={isInvalid || undefined}
          aria-describedby={isInvalid ? errorId : undefined}
          value={filter.selector ?? filter.search ?? ''}
          onValue={(text) =>
            updateListQuery({
              search: null,
              selector: null,
              [SELECTOR_SYNTAX.test(text) ? 'selector' : 'search']: text,
            })
          }
        />
      </div>
      <span className="flex sm:hidden">
        <Button icon={SlidersHorizontal} aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
          <span className="sr-only">Filters</span>
          {activeCount > 0 && activeCount}
        </Button>
      </span>
      <div className={isOpen ? 'contents' : 'hidden sm:contents'}>
        <SelectField
          label="State"
          options={STATE_OPTIONS}
          value={filter.state ?? ''}
          onValue={(state) => updateListQuery({ state })}
        />
        {!isMember && (
          <SelectField
            label="Host"
            options={nodeOptions}
            value={filter.node ?? ''}
            onValue={(node) => updateListQuery({ node })}
          />
        )}
        {isOpen && (
          <div className="sm:hidden">
            <SelectField
              label="Order"
              options={SORT_OPTIONS}
              value={SORT_OPTIONS.find(({ value }) => value === query.get('sort'))?.value ?? ''}
              onValue={(sort) => updateListQuery({ sort })}
            />
          </div>
        )}
      </div>
      {isInvalid && (
        <p id={errorId} role="status" className="basis-full text-xs text-critical">
          The label selector is not valid. Use terms such as app=web, tier!=db, zone in (a,b) or !canary.
        </p>
      )}
    </search>
  );
};
