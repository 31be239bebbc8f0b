import type { JoinToken } from '@quorate/core/api/join-tokens';
import { type Selection, SelectionCheckbox } from '../../components/bulk/selection';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { TokenAction, TokenCreation, TokenExpiry, TokenIdentity, TokenStateMark, TokenUses } from './token-facts';

export type TokenListProps = {
  readonly tokens: readonly JoinToken[];
  readonly selection: Selection<JoinToken>;
  readonly disabledReason: string | null;
  readonly onRevoke: (token: JoinToken) => void;
};

export const TokenTable = ({ tokens, selection, disabledReason, onRevoke }: TokenListProps) => (
  <Table
    label="Join tokens"
    head={
      <>
        <Head>Token</Head>
        <Head>Status</Head>
        <Head>Created</Head>
        <Head>Expires</Head>
        <Head>Uses</Head>
        <Head>
          <span className="sr-only">Actions</span>
        </Head>
      </>
    }
  >
    {tokens.map((token) => (
      <tr key={token.id} aria-label={token.name ?? token.id} className="hover:bg-raised/50">
        <RowHead>
          <SelectableTokenIdentity token={token} selection={selection} />
        </RowHead>
        <Cell>
          <TokenStateMark token={token} />
        </Cell>
        <Cell>
          <TokenCreation token={token} />
        </Cell>
        <Cell>
          <TokenExpiry token={token} />
        </Cell>
        <Cell>
          <TokenUses token={token} />
        </Cell>
        <Cell align="right">
          <div className="-my-1">
            <TokenAction token={token} disabledReason={disabledReason} onRevoke={onRevoke} />
          </div>
        </Cell>
      </tr>
    ))}
  </Table>
);

/** Shows the token's description and ID, with a selection checkbox if the token can be revoked. */
export const SelectableTokenIdentity = ({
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
