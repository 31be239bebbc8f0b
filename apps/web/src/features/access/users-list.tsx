// The two layouts of the user list. `UsersPanel` selects one based on the screen width.

import { formatProjectRoles } from '@quorate/core/access/project-access';
import type { User } from '@quorate/core/api/access';
import { capitalize } from '../../lib/format';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { LastSignIn, SignInMethod, UserIdentity, UserStateMark } from './user-facts';

export type UsersListProps = {
  readonly users: readonly User[];
  readonly selfId: string | null;
  readonly onOpen: (user: User) => void;
  /** Whether the list has more pages. */
  readonly isPartial: boolean;
};

export const UserTable = ({ users, selfId, onOpen, isPartial }: UsersListProps) => (
  <DataTable
    label="Users"
    rows={users}
    getRowId={(user) => user.id}
    columns={[
      {
        header: 'User',
        cell: (user) => <UserIdentity user={user} isSelf={user.id === selfId} />,
        sortValue: (user) => user.userName,
      },
      {
        header: 'Role',
        cell: (user) => (
          <>
            {capitalize(user.role)}
            <span className="block text-xs text-soft">{formatProjectRoles(user.projectRoles)}</span>
          </>
        ),
        sortValue: (user) => user.role,
      },
      { header: 'Status', cell: (user) => <UserStateMark user={user} />, sortValue: (user) => user.state },
      { header: 'Authentication', cell: (user) => <SignInMethod user={user} /> },
      {
        header: 'Last sign-in',
        cell: (user) => <LastSignIn user={user} />,
        sortValue: (user) => user.lastSignInAt,
        isDescendingFirst: true,
      },
    ]}
    actions={(user) => <ManageButton user={user} onOpen={onOpen} />}
    rowProps={(user) => ({ 'aria-label': user.userName, className: 'hover:bg-raised/50' })}
    isPartial={isPartial}
  />
);

/** Shows the users as cards, for screens that are too narrow for the table. */
export const UserCards = ({ users, selfId, onOpen }: UsersListProps) => (
  <ul aria-label="Users" className="divide-y divide-line">
    {users.map((user) => (
      <li key={user.id} aria-label={user.userName} className="flex flex-col gap-3 px-4 py-3.5">
        <div className="flex items-start justify-between gap-3">
          <UserIdentity user={user} isSelf={user.id === selfId} />
          <UserStateMark user={user} />
        </div>
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2.5">
          <Fact name="Role">
            {capitalize(user.role)}
            <span className="block text-xs text-soft">{formatProjectRoles(user.projectRoles)}</span>
          </Fact>
          <Fact name="Last sign-in">
            <LastSignIn user={user} />
          </Fact>
          <Fact name="Authentication" wide>
            <SignInMethod user={user} />
          </Fact>
        </dl>
        <div>
          <ManageButton user={user} onOpen={onOpen} />
        </div>
      </li>
    ))}
  </ul>
);

const ManageButton = ({ user, onOpen }: { readonly user: User; readonly onOpen: (user: User) => void }) => (
  <Button size="small" aria-label={`Manage ${user.userName}…`} onClick={() => onOpen(user)}>
    Manage…
  </Button>
);
