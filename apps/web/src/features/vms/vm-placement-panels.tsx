'use client';

import type { NodeVerdict } from '@quorate/core/api/placement';
import type { Vm } from '@quorate/core/api/vms';
import { listPlacementRules, mergePlacementRules } from '@quorate/core/compute/placement-rules';
import { useQuery } from '@tanstack/react-query';
import { ColumnHeads } from '../../components/compute-components';
import { DocumentLink } from '../../components/document-link';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { Cell, RowHead, Table } from '../../ui/table';

/** Each request evaluates every node, so this tab polls less often than the other tabs. */
const REFRESH_MS = 10_000;
const VERDICT_TONES = { chosen: 'ok', suitable: 'info', rejected: 'neutral' } as const;

/** The Placement tab of a VM: its placement rules, and why the scheduler would choose or reject each node now. */
export const VmPlacementPanels = ({ vm }: { readonly vm: Vm }) => {
  const trpc = useTRPC();
  const query = useQuery(
    trpc.vms.explain.queryOptions({ name: vm.metadata.fullName }, { refetchInterval: REFRESH_MS }),
  );
  const nodes = query.data?.nodes ?? [];
  const placement = mergePlacementRules(undefined, { ...vm.spec.placement, spread: vm.spec.spread });
  const rules = placement ? listPlacementRules(placement) : [];
  const guideLink = (
    <DocumentLink to="guides/vm-placement" className="text-xs text-soft underline underline-offset-4">
      How to set rules
    </DocumentLink>
  );
  return (
    <>
      <Panel title="Placement rules" actions={guideLink}>
        {rules.length === 0 ? (
          <p className="text-soft">This VM has no node selectors or anti-affinity rules.</p>
        ) : (
          <dl className="flex flex-wrap gap-x-8 gap-y-4 wrap-anywhere">
            {rules.map(([kind, rule]) => (
              <Fact key={`${kind} ${rule}`} name={kind}>
                {rule}
              </Fact>
            ))}
          </dl>
        )}
      </Panel>
      <Panel title="Nodes" note="The scheduler evaluates the cluster as it is now. Rank 1 is the best node." flush>
        <ListState query={query} subject="The placement" isEmpty={nodes.length === 0}>
          <Table label="Placement by node" head={<ColumnHeads names={['Node', 'Result', 'Reasons']} />}>
            {nodes.map((verdict) => (
              <VerdictRow key={verdict.node} {...verdict} />
            ))}
          </Table>
        </ListState>
      </Panel>
    </>
  );
};

const VerdictRow = ({ node, verdict, rank, reasons }: NodeVerdict) => {
  const isNoLongerSuitable = verdict === 'chosen' && rank === null;
  return (
    <tr>
      <RowHead>
        <span className="whitespace-nowrap">{node}</span>
      </RowHead>
      <Cell>
        <StatusLabel tone={isNoLongerSuitable ? 'warning' : VERDICT_TONES[verdict]}>{verdict}</StatusLabel>
        {rank !== null && <span className="block text-xs text-soft">rank {rank}</span>}
        {isNoLongerSuitable && <span className="block text-xs text-soft">The VM could not start here now.</span>}
      </Cell>
      <Cell>
        {reasons.map((reason) => (
          <span key={reason} className="block wrap-anywhere">
            {reason}
          </span>
        ))}
      </Cell>
    </tr>
  );
};
