'use client';

import { PageLink } from '../../components/page-link';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { Cell, Head, RowHead, Table } from '../../ui/table';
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
      <Table
        label="Differences by type"
        head={
          <>
            <Head>Type</Head>
            {CHANGES.map((change) => (
              <Head key={change} align="right">
                {changeStyles[change].label}
              </Head>
            ))}
          </>
        }
      >
        {list.sums.map((sums) => (
          <tr key={sums.kind}>
            <RowHead>
              <PageLink
                href={browseHref({ ...params, prefix: sums.prefix, record: null })}
                className="wrap-anywhere underline decoration-field underline-offset-4 hover:decoration-current"
              >
                {sums.kind}
              </PageLink>
            </RowHead>
            {CHANGES.map((change) => (
              <Cell key={change} align="right">
                {sums[change] === 0 ? <span className="text-faint">0</span> : formatCount(sums[change])}
              </Cell>
            ))}
          </tr>
        ))}
      </Table>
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
        differences with <code>quorate backup diff … --all</code>.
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
