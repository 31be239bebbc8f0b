/** The API procedures for user administration. All of them require the admin role. */
import {
  CreateUserInputSchema,
  CreateUserOutputSchema,
  ListUsersOutputSchema,
  PageInputSchema,
  RemoveUserInputSchema,
  ResetPasswordInputSchema,
  UpdateUserInputSchema,
  UserIdInputSchema,
  UserOutputSchema,
} from '@quorate/core/api/access';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { AccessService } from '../access';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly users: AccessService['users'];
  }
}

const list = adminProcedure
  .meta({ rest: { method: 'GET', path: '/v1/users', summary: 'List users', tag: 'access' } })
  .input(PageInputSchema.strict())
  .output(ListUsersOutputSchema)
  .query(({ ctx, input }) => ctx.services.users.list(input));

const get = adminProcedure
  .meta({ rest: { method: 'GET', path: '/v1/users/{id}', summary: 'Get a user', tag: 'access' } })
  .input(UserIdInputSchema.strict())
  .output(UserOutputSchema)
  .query(({ ctx, input }) => ({ user: ctx.services.users.get(input.id) }));

const create = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/users',
      status: 201,
      summary: 'Create a user (a generated password is returned only in this response)',
      tag: 'access',
    },
  })
  .input(CreateUserInputSchema.strict())
  .output(CreateUserOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const created = await ctx.services.users.create(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: created.user.userName, after: created.user });
    return created;
  });

const update = adminProcedure
  .meta({
    rest: {
      method: 'PATCH',
      path: '/v1/users/{id}',
      summary: "Update a user's display name or role, or disable the user",
      tag: 'access',
    },
  })
  .input(UpdateUserInputSchema.strict())
  .output(UserOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const before = ctx.services.users.get(input.id);
    ctx.audit.change({ target: before.userName, before });
    const user = await ctx.services.users.update(input, toMutationContext(ctx, signal));
    ctx.audit.change({ after: user });
    return { user };
  });

const remove = adminProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/users/{id}',
      summary: "Delete a user and revoke the user's sessions and API tokens",
      tag: 'access',
    },
  })
  .input(RemoveUserInputSchema.strict())
  .output(UserOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const user = await ctx.services.users.remove(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: user.userName, before: user });
    return { user };
  });

const resetPassword = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/users/{id}/reset-password',
      summary: "Reset a user's password and return the new password, which cannot be retrieved again",
      tag: 'access',
    },
  })
  .input(ResetPasswordInputSchema.strict())
  .output(CreateUserOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const reset = await ctx.services.users.resetPassword(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: reset.user.userName, after: reset.user });
    return reset;
  });

const unlock = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/users/{id}/unlock',
      summary: 'Unlock an account that was locked after too many failed sign-in attempts',
      tag: 'access',
    },
  })
  .input(UserIdInputSchema.strict())
  .output(UserOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const user = await ctx.services.users.unlock(input.id, toMutationContext(ctx, signal));
    ctx.audit.change({ target: user.userName, after: user });
    return { user };
  });

export const usersRouter = t.router({ list, get, create, update, remove, resetPassword, unlock });
