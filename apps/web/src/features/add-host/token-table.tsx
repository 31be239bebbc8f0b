import type { JoinToken } from '@quorate/core/api/join-tokens';
import { type Selection, SelectionCheckbox } from '../../components/bulk/selection';
import { DataTable } from '../../ui/data-table';
import { TokenAction, TokenCreation, TokenExpiry, TokenIdentity, TokenStateMark, TokenUses } from './token-facts';

type TokenListProps = {
  readonly tokens: readonly JoinToken[];
  readonly selection: Selection<JoinToken>;
  readonly disabledReason: string | null;
  readonly onRevoke: (token: JoinToken) => void;
  /** Whether the list has more pages. */
  readonly isPartial: boolean;
};

export const TokenTable = ({ tokens, selection, disabledReason, onRevoke, isPartial }: TokenListProps) => (
  <DataTable
    label="Join tokens"
    rows={tokens}
    getRowId={(token) => token.id}
    columns={[
      {
        header: 'Token',
        cell: (token) => <SelectableTokenIdentity token={token} selection={selection} />,
        sortValue: (token) => token.name ?? token.id,
      },
      { header: 'Status', cell: (token) => <TokenStateMark token={token} /> },
      {
        header: 'Created',
        cell: (token) => <TokenCreation token={token} />,
        sortValue: (token) => token.createdAt,
        isDescendingFirst: true,
      },
      { header: 'Expires', cell: (token) => <TokenExpiry token={token} />, sortValue: (token) => token.expiresAt },
      {
        header: 'Uses',
        cell: (token) => <TokenUses token={token} />,
        sortValue: (token) => token.uses.length,
        isDescendingFirst: true,
      },
    ]}
    actions={(token) => <TokenAction token={token} disabledReason={disabledReason} onRevoke={onRevoke} />}
    rowProps={(token) => ({ 'aria-label': token.name ?? token.id, className: 'hover:bg-raised/50' })}
    isPartial={isPartial}
  />
);

/** Shows the token's description and ID, with a selection checkbox if the token can be revoked. */
const SelectableTokenIdentity = ({
  token,
  selection,
}: {
  readonly token: JoinToken;
  readonly selection: Selection<JoinToken>;
}) => (
  <div className="flex min-w-0 items-start gap-4">
    <span className="w-4 shrink-0 pt-0.5">
      {selection.items.includes(token) && (
        <SelectionCheckbox selection={selection} item={token} name={token.name ?? token.id} />
      )}
    </span>
    <TokenIdentity token={token} />
  </div>
);
