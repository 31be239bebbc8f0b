import { formatProjectRoles } from '@quorate/core/access/project-access';
import type { User } from '@quorate/core/api/access';
import { capitalize } from '../../lib/format';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { LastSignIn, SignInMethod, UserIdentity, UserStateMark } from './user-facts';

type UsersListProps = {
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
        truncate: 'normal',
        cell: (user) => (
          <>
            {capitalize(user.role)}
            <span className="ml-2 text-xs text-soft">{formatProjectRoles(user.projectRoles)}</span>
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

const ManageButton = ({ user, onOpen }: { readonly user: User; readonly onOpen: (user: User) => void }) => (
  <Button size="small" aria-label={`Manage ${user.userName}…`} onClick={() => onOpen(user)}>
    Manage…
  </Button>
);
