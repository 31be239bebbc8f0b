/** Creates state through the API of a simulated or real replica. This file runs in the test's process. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createQuorateClient } from '@quorate/client/quorate-client';
import type { AppRouter } from '@quorate/daemon/router';
import type { Input } from './patches';

export type Clients = ReturnType<typeof createClients>;

const POLL_EVERY_MS = 100;
const USER_PASSWORD = 'seven ferries at midnight';

export const createClients = (url: string, apiToken: string) => {
  const connect = (credentials: string) =>
    createQuorateClient<AppRouter>({ endpoints: [url], credentials, learns: false }).api;
  const api = connect(apiToken);
  /** Waits for the job of a response, and throws unless the job succeeds. */
  const finish = async <T extends { readonly jobId: string | null }>(request: Promise<T>): Promise<T> => {
    const response = await request;
    for (; response.jobId !== null; await sleep(POLL_EVERY_MS)) {
      const { kind, phase, error } = await api.jobs.show.query({ id: response.jobId });
      if (phase === 'succeeded') break;
      if (error) throw new Error(`the job ${kind} has failed: ${error.message}`);
    }
    return response;
  };
  return {
    /** The typed client of an administrator. */
    api,
    finish,
    /** Creates a small VM, and waits for its job. */
    createVm: async (
      name: string,
      spec: Input<'vms.create'>['spec'] = {},
      metadata: Omit<Input<'vms.create'>['metadata'], 'name'> = {},
    ): Promise<void> => {
      await finish(api.vms.create.mutate({ metadata: { name, ...metadata }, spec: { memory: '64MiB', ...spec } }));
    },
    /** Creates a user who need not change the password, and returns what the sign-in page requires. */
    createUser: async (name: string, roles: Pick<Input<'access.users.create'>, 'role' | 'projectRoles'>) => {
      const { password } = await api.access.users.create.mutate({ userName: name, ...roles });
      const session = await api.session.signIn.mutate({ userName: name, password: password ?? '' });
      await connect(session.accessToken).account.changePassword.mutate({
        current: password ?? '',
        next: USER_PASSWORD,
      });
      return { name, password: USER_PASSWORD };
    },
  };
};
