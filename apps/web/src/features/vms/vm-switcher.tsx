import { useEffect, useRef, useState } from 'react';
import { searchInput } from '../../components/list-search';
import { PageLink } from '../../components/page-link';
import { formatCount } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink, type VmTab } from '../../lib/page-link';
import { getFullName } from '../../lib/resources';
import { useMediaQuery } from '../../lib/use-media-query';
import { useQueryParams } from '../../lib/use-query-params';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';
import { TONE_STYLES } from '../../ui/tone';
import { useVmList } from './use-vm-list';
import { describeState } from './vm-state-mark';

const WIDE_SCREEN = '(width >= 80rem)';
/** The parameters that describe the view of a VM's page: the tab, the kind of console and the period of the graphs. */
const VIEW_PARAMS = ['tab', 'console', 'range', 'from', 'to'];

/** Returns the path of a VM's page with the view that `query` describes. */
export const toSameView = (
  query: URLSearchParams,
  changes: { readonly name?: string; readonly tab?: VmTab },
): string => {
  const kept = [...query].filter(([key]) => key === 'name' || VIEW_PARAMS.includes(key));
  return pageLink('/vms', { ...Object.fromEntries(kept), ...changes });
};

/** Lists the VMs next to the page of the VM `current`, or in a drop-down list if the window is narrow. */
export const VmSwitcher = ({ current }: { readonly current: string }) => {
  const [query] = useQueryParams();
  const [search, setSearch] = useState('');
  const page = useVmList(searchInput(search)).query.data;
  const vms = page?.items ?? [];
  const list = useRef<HTMLUListElement>(null);
  const isLoaded = page !== undefined;
  useEffect(() => {
    if (isLoaded) list.current?.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' });
  }, [isLoaded]);
  if (!useMediaQuery(WIDE_SCREEN))
    return (
      <div className="[&_label]:sr-only">
        <SelectField
          label="Switch VM"
          options={[...new Set([...vms.map(getFullName), current])].map((name) => ({ value: name, label: name }))}
          value={current}
          onValue={(name) => navigate(toSameView(query, { name }))}
        />
      </div>
    );
  const omittedCount = (page?.total ?? 0) - vms.length;
  return (
    <nav
      aria-label="Switch VM"
      className="sticky top-14 flex max-h-[calc(100dvh-7rem)] flex-col gap-1 [&_label]:sr-only"
    >
      <FilterField label="Find a VM" placeholder="Find a VM" maxLength={128} value={search} onValue={setSearch} />
      <ul ref={list} className="overflow-y-auto">
        {vms.map(({ metadata: { id, fullName: name }, status }) => {
          const { label, tone, icon: Icon = TONE_STYLES[tone].icon } = describeState(status);
          return (
            <li key={id}>
              <PageLink
                href={toSameView(query, { name })}
                title={`${name}: ${label}`}
                aria-current={name === current ? 'page' : undefined}
                className="flex h-7 items-center gap-1.5 rounded-md px-2 text-soft hover:bg-raised focus-visible:-outline-offset-2 aria-[current]:bg-accent-soft aria-[current]:font-medium aria-[current]:text-ink"
              >
                <Icon aria-hidden className={`size-3.5 shrink-0 ${TONE_STYLES[tone].text}`} />
                <span className="truncate">{name}</span>
              </PageLink>
            </li>
          );
        })}
      </ul>
      {omittedCount > 0 && <p className="px-2 text-xs text-faint">Search to find {formatCount(omittedCount)} more.</p>}
    </nav>
  );
};
