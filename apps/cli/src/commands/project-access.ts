// Implements the subcommands of `quorate project` that select a project and manage its members.

import { PROJECT_ROLES, type ProjectRole } from '@quorate/core/access/role';
import { type ProjectMember, ProjectMembersSchema } from '@quorate/core/api/project-members';
import { projectKind } from '@quorate/core/api/projects';
import { AppError } from '@quorate/core/errors/app-error';
import { type Command, Option } from 'commander';
import { getContext, withContext } from '../context/contexts';
import type { CommandFactory } from '../usage/command-factory';
import { formatTable } from '../view/table';
import { defineCommand, printResult } from './command';

type MemberOptions = { readonly user?: string; readonly group?: string; readonly tokenId?: string };

const PROJECT_ARGUMENT = ['<project>', 'name of the project'] as const;

const withMemberOptions = (command: Command): Command =>
  command
    .argument(...PROJECT_ARGUMENT)
    .addOption(new Option('--user <name>', 'username').conflicts(['group', 'tokenId']))
    .addOption(new Option('--group <name>', 'OIDC group, exactly as it appears in the role claim').conflicts('tokenId'))
    .option('--token-id <id>', 'API token ID, as shown by "quorate token list"');

const parseMember = ({ user, group, tokenId }: MemberOptions): Pick<ProjectMember, 'kind' | 'name'> => {
  if (user !== undefined) return { kind: 'user', name: user };
  if (group !== undefined) return { kind: 'group', name: group };
  if (tokenId !== undefined) return { kind: 'token', name: tokenId };
  throw new AppError('INVALID_INPUT', {
    message: 'no user, group or API token was specified',
    hint: 'Specify --user, --group or --token-id.',
  });
};

export const projectMembersCommand: CommandFactory = (run) =>
  defineCommand('--members', 'List the users, OIDC groups and API tokens that have a role in a project.', [
    'quorate project show --members shop',
  ])
    .argument(...PROJECT_ARGUMENT)
    .action(
      run(async (session, _options, [project = '']) => {
        const result = await (await session.connect()).request(ProjectMembersSchema, (api, callOptions) =>
          api.access.projectMembers.list.query({ project }, callOptions),
        );
        printResult(session, result, () =>
          result.members.length === 0
            ? `Project ${project} has no members. Add one with "quorate project grant ${project} --user NAME --role developer".\n`
            : formatTable<ProjectMember>(
                [
                  { title: 'KIND', cell: ({ kind }) => kind },
                  { title: 'NAME', cell: ({ name }) => name },
                  { title: 'ROLE', cell: ({ role }) => role },
                  { title: 'DISPLAY NAME', cell: ({ name, displayName }) => (displayName === name ? '' : displayName) },
                ],
                result.members,
              ),
        );
      }),
    );

export const projectGrantCommand: CommandFactory = (run) =>
  withMemberOptions(
    defineCommand('grant', 'Give a user, an OIDC group or an API token a role in a project, or change that role.', [
      'quorate project grant shop --user linus --role developer',
      'quorate project grant shop --group support --role viewer',
    ]),
  )
    .addOption(new Option('--role <role>', 'role in the project').choices([...PROJECT_ROLES]).makeOptionMandatory())
    .action(
      run(async (session, { role, ...options }: MemberOptions & { readonly role: ProjectRole }, [project = '']) => {
        const member = parseMember(options);
        const result = await (await session.connect()).request(ProjectMembersSchema, (api, callOptions) =>
          api.access.projectMembers.grant.mutate({ project, ...member, role }, callOptions),
        );
        printResult(
          session,
          result,
          () => `Granted the ${role} role in project ${project} to ${member.kind} ${member.name}.\n`,
        );
      }),
    );

export const projectRevokeCommand: CommandFactory = (run) =>
  withMemberOptions(
    defineCommand('revoke', 'Revoke the role of a user, an OIDC group or an API token in a project.', [
      'quorate project revoke shop --user linus',
    ]),
  ).action(
    run(async (session, options: MemberOptions, [project = '']) => {
      const member = parseMember(options);
      const result = await (await session.connect()).request(ProjectMembersSchema, (api, callOptions) =>
        api.access.projectMembers.revoke.mutate({ project, ...member }, callOptions),
      );
      printResult(session, result, () => `Revoked the role of ${member.kind} ${member.name} in project ${project}.\n`);
    }),
  );

export const projectUseCommand: CommandFactory = (run) =>
  defineCommand('use', 'Select the project for later commands, and save it in the current context.', [
    'quorate project use shop',
    'quorate project use --unset',
  ])
    .argument('[project]', 'name of the project')
    .option('--unset', 'remove the selection, so that lists show all projects that you can see')
    .action(
      run(async (session, { unset = false }: { readonly unset?: boolean }, [project]) => {
        if (unset === (project !== undefined))
          throw new AppError('INVALID_INPUT', {
            message: 'specify either a project or --unset',
            hint: 'Run "quorate project list" to see your projects.',
          });
        const config = await session.contexts.read();
        const context = session.options.context ?? (session.env.QUORATE_CONTEXT || config.current);
        if (context === null)
          throw new AppError('INVALID_INPUT', {
            message: 'there is no context in which to save the project',
            hint: 'Sign in with "quorate login", or use --project or QUORATE_PROJECT instead.',
          });
        if (project !== undefined)
          await (await session.connectToContext(context)).request(projectKind.resourceSchema, (api, { signal }) =>
            api.projects.get.query({ name: project }, { signal, context: { project: null } }),
          );
        await session.contexts.write(withContext(config, context, { ...getContext(config, context), project }));
        const selection = project === undefined ? 'has no selected project' : `uses project ${project}`;
        printResult(session, { context, project: project ?? null }, () => `Context ${context} now ${selection}.\n`);
      }),
    );
