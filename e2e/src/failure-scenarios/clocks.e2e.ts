import { describeTopic } from './describe-topic';
import { clocks } from './topics/clocks';

describeTopic(clocks);
