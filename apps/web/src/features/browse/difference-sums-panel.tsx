import { PageLink } from '../../components/page-link';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { type BrowseParams, browseHref, CHANGES } from './browse-params';
import { changeStyles } from './change-styles';
import { type Differences, MAX_DIFFERENCES } from './use-differences';

/** Shows the number of differences for each record type. Each type links to a list of its differences. */
export const DifferenceSumsPanel = ({
  params,
  list,
}: {
  readonly params: BrowseParams;
  readonly list: Differences;
}) => (
  <Panel
    title="By type"
    note={list.isComplete ? formatPlural(list.differences.length, 'difference') : 'partial results'}
    flush
  >
    {list.sums.length === 0 ? (
      <p className="p-4 text-soft">{list.isComplete ? 'No differences.' : 'No differences so far.'}</p>
    ) : (
      <DataTable
        label="Differences by type"
        rows={list.sums}
        getRowId={(sums) => sums.kind}
        columns={[
          {
            header: 'Type',
            cell: (sums) => (
              <PageLink
                href={browseHref({ ...params, prefix: sums.prefix, record: null })}
                className="wrap-anywhere underline decoration-field underline-offset-4 hover:decoration-current"
              >
                {sums.kind}
              </PageLink>
            ),
            sortValue: (sums) => sums.kind,
          },
          ...CHANGES.map(
            (change): Column<Differences['sums'][number]> => ({
              header: changeStyles[change].label,
              align: 'right',
              cell: (sums) => (sums[change] === 0 ? <span className="text-faint">0</span> : formatCount(sums[change])),
              sortValue: (sums) => sums[change],
              isDescendingFirst: true,
            }),
          ),
        ]}
        isPartial={!list.isComplete}
      />
    )}
    {!list.isComplete && list.error === null && <CompareAllControl list={list} />}
  </Panel>
);

/** Offers to load the remaining pages of the comparison, so that the totals are complete. */
const CompareAllControl = ({ list }: { readonly list: Differences }) => {
  if (list.isAtLimit)
    return (
      <p className="border-t border-line p-4 text-xs text-soft">
        The dashboard shows up to {formatCount(MAX_DIFFERENCES)} differences. Narrow the filter, or export all
        differences with <code>quorate cluster backup diff … --all</code>.
      </p>
    );
  return (
    <div className="flex flex-wrap items-center gap-3 border-t border-line p-4">
      <Button size="small" onClick={list.isLoadingAll ? list.stop : list.loadAll}>
        {list.isLoadingAll ? 'Stop' : 'Compare all'}
      </Button>
      <span className="text-xs text-faint tabular-nums">{formatCount(list.searched)} records compared</span>
    </div>
  );
};
