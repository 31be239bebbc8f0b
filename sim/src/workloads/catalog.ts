import { access } from './access';
import { jobs } from './jobs';
import { keys } from './keys';
import { membership } from './membership';
import { recovery } from './recovery';
import { restore } from './restore';
import { rotation } from './rotation';
import type { Workload } from './workload';

/** The workloads of every random run. */
export const EVERYDAY: readonly Workload[] = [keys, jobs, access];

/** What an administrator does in addition. Consecutive seeds take these entries in turn. */
export const ADMINISTRATION: readonly (readonly Workload[])[] = [[], [membership], [rotation], [restore], [recovery]];
