'use client';

import { PageLink } from '../../components/page-link';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { type BrowseAddress, browseHref, CHANGES } from './browse-address';
import { changeLooks } from './change-looks';
import { type Differences, MOST_DIFFERENCES } from './use-differences';

/** How many differences there are of each kind; each kind leads to its own. */
export const DifferenceSumsPanel = ({ at, list }: { readonly at: BrowseAddress; readonly list: Differences }) => (
  <Panel
    title="By type"
    note={list.isOver ? formatPlural(list.differences.length, 'difference') : 'partial results'}
    flush
  >
    {list.sums.length === 0 ? (
      <p className="p-4 text-soft">{list.isOver ? 'No differences.' : 'No differences so far.'}</p>
    ) : (
      <Table
        label="Differences by type"
        head={
          <>
            <Head>Type</Head>
            {CHANGES.map((change) => (
              <Head key={change} align="right">
                {changeLooks[change].words}
              </Head>
            ))}
          </>
        }
      >
        {list.sums.map((sums) => (
          <tr key={sums.kind}>
            <RowHead>
              <PageLink
                href={browseHref({ ...at, prefix: sums.prefix, record: null })}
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
    {!list.isOver && list.error === null && <ReadAll list={list} />}
  </Panel>
);

const ReadAll = ({ list }: { readonly list: Differences }) => {
  if (list.isFull)
    return (
      <p className="border-t border-line p-4 text-xs text-soft">
        The dashboard shows up to {formatCount(MOST_DIFFERENCES)} differences. Narrow the filter, or export all
        differences with <code>quorate backup diff … --all</code>.
      </p>
    );
  return (
    <div className="flex flex-wrap items-center gap-3 border-t border-line p-4">
      <Button size="small" onClick={list.isReadingAll ? list.stop : list.readAll}>
        {list.isReadingAll ? 'Stop' : 'Compare all'}
      </Button>
      <span className="text-xs text-faint tabular-nums">{formatCount(list.searched)} records compared</span>
    </div>
  );
};
