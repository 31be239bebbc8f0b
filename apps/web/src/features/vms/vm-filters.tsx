'use client';

// The filters and the order of the VM list. They are stored in the URL, so that a filtered list can be shared.

import { type VmSort, VmSortSchema } from '@quorate/core/api/vms';
import { LabelSelectorSchema } from '@quorate/core/resources/label-selector';
import { type VmState, VmStateSchema } from '@quorate/core/vms/vm';
import { SlidersHorizontal } from 'lucide-react';
import { useId, useState } from 'react';
import { ListSearch, searchInput, useSearch } from '../../components/list-search';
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
  readonly state?: VmState;
  readonly selector?: string;
};

const STATE_OPTIONS = [
  { value: '', label: 'All' },
  ...VmStateSchema.options.map((state) => ({ value: state, label: VM_STATE_DISPLAY[state].label })),
];

/** Reads the filter from the URL. An unknown state is ignored. The selector can be invalid. */
export const useVmFilter = (): VmFilter => {
  const [query] = useQueryParams();
  const node = query.get('node');
  const state = VmStateSchema.safeParse(query.get('state')).data;
  const selector = query.get('selector')?.trim();
  return {
    ...searchInput(useSearch()),
    ...(node ? { node } : {}),
    ...(state ? { state } : {}),
    ...(selector ? { selector } : {}),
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
  { value: '', label: 'Name' },
  { value: 'state', label: 'State' },
  { value: 'node', label: 'Host' },
  { value: '-cpuUsage', label: 'Highest CPU usage' },
  { value: '-memory', label: 'Most memory' },
  { value: 'lastBackup', label: 'Oldest backup' },
];

/** Returns whether the API would reject the filter's label selector. */
export const hasInvalidSelector = ({ selector = '' }: VmFilter): boolean =>
  !LabelSelectorSchema.safeParse(selector).success;

type VmFiltersProps = { readonly filter: VmFilter; readonly nodeNames: readonly string[] };

/** The toolbar with the search field and the filters for labels, state and node, which a phone collapses. */
export const VmFilters = ({ filter, nodeNames }: VmFiltersProps) => {
  const [query] = useQueryParams();
  const [isOpen, setIsOpen] = useState(false);
  const activeCount = [filter.selector, filter.state, filter.node].filter(Boolean).length;
  const isMember = useIsMember();
  const errorId = useId();
  const isInvalid = hasInvalidSelector(filter);
  const nodeOptions = [...new Set(['', filter.node ?? '', ...nodeNames])]
    .sort()
    .map((name) => ({ value: name, label: name || 'All' }));
  return (
    <ListSearch itemsName="VMs" placeholder="Name, node or IP address">
      <span className="sm:hidden">
        <Button icon={SlidersHorizontal} aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
          <span className="sr-only">Filters</span>
          {activeCount > 0 && activeCount}
        </Button>
      </span>
      <div className={isOpen ? 'contents' : 'hidden sm:contents'}>
        <div className="min-w-0 grow basis-56 sm:max-w-96">
          <FilterField
            label="Label selector"
            placeholder="app=web,tier!=db"
            autoCapitalize="none"
            aria-invalid={isInvalid || undefined}
            aria-describedby={isInvalid ? errorId : undefined}
            value={filter.selector ?? ''}
            onValue={(selector) => updateListQuery({ selector })}
          />
        </div>
        <SelectField
          label="State"
          options={STATE_OPTIONS}
          value={filter.state ?? ''}
          onValue={(state) => updateListQuery({ state })}
        />
        {!isMember && (
          <SelectField
            label="Node"
            options={nodeOptions}
            value={filter.node ?? ''}
            onValue={(node) => updateListQuery({ node })}
          />
        )}
        {isOpen && (
          <div className="sm:hidden">
            <SelectField
              label="Sort by"
              options={SORT_OPTIONS}
              value={SORT_OPTIONS.find(({ value }) => value === query.get('sort'))?.value ?? ''}
              onValue={(sort) => updateListQuery({ sort })}
            />
          </div>
        )}
      </div>
      {isInvalid && (
        <p id={errorId} role="status" className="basis-full text-xs text-critical">
          The label selector is not valid. Use comma-separated terms such as app=web, tier!=db, zone in (a,b), canary or
          !canary.
        </p>
      )}
    </ListSearch>
  );
};
