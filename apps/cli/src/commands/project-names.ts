import { getOnlyProject } from '@quorate/core/access/project-access';
import { WhoAmISchema } from '@quorate/core/api/session';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { QuorateClient } from '../client';

/**
 * Returns the project in which the server resolves this client's local names. A command needs it only to compare a
 * name that the user typed with the full names in a response.
 */
export const getCurrentProject = async (client: QuorateClient): Promise<string> => {
  if (client.project !== undefined) return client.project;
  const caller = await client.request(WhoAmISchema, (api, callOptions) =>
    api.session.whoAmI.query(undefined, callOptions),
  );
  return getOnlyProject(caller) ?? DEFAULT_PROJECT;
};
