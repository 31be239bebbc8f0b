import type { Role } from '@quorate/core/access/role';
import { useId } from 'react';
import { capitalize } from '../../lib/format';
import { rolesUpTo } from './user-edit';

type RoleFieldProps = {
  readonly value: Role;
  readonly onValue: (role: Role) => void;
  /** The highest role that can be selected. */
  readonly limit?: Role;
};

/** A radio group for selecting a role. Each option describes the role's permissions. */
export const RoleField = ({ value, onValue, limit = 'admin' }: RoleFieldProps) => {
  const name = useId();
  return (
    <fieldset className="flex flex-col gap-1">
      <legend className="mb-1 text-sm font-medium">Role</legend>
      {rolesUpTo(limit).map(({ role, description }) => (
        <label
          key={role}
          className="flex items-start gap-2.5 rounded-md border border-line px-3 py-2 has-checked:border-accent-line has-checked:bg-accent-soft"
        >
          <input
            type="radio"
            name={name}
            value={role}
            checked={value === role}
            onChange={() => onValue(role)}
            className="mt-0.5 size-4 shrink-0 accent-accent"
          />
          <span>
            <span className="font-medium">{capitalize(role)}</span> <span className="text-soft">{description}</span>
          </span>
        </label>
      ))}
    </fieldset>
  );
};
