import { describeTopic } from './describe-topic';
import { processes } from './topics/processes';

describeTopic(processes);
