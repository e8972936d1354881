/** Dates in Berlin. The zone's data is packed with the application, so all nodes agree. */
import { addBusinessDays } from "date-fns/addBusinessDays";
import moment from "moment-timezone";

const ZONE = "Europe/Berlin";
// This unpacks the zone once, while the code loads. Otherwise each operation would pay for that.
moment.tz.zone(ZONE);

/** Returns 17:00 on the tenth business day after a time. */
export function findDueTime(time: number): number {
  const day = addBusinessDays(moment.tz(time, ZONE).format("YYYY-MM-DD[T12:00]"), 10);
  return moment.tz([day.getFullYear(), day.getMonth(), day.getDate(), 17], ZONE).valueOf();
}

/** Returns the end of the eighth calendar year after that of a time. */
export const findRetentionEnd = (time: number): number =>
  moment.tz(time, ZONE).add(9, "years").startOf("year").valueOf();

export const findMonthStart = (time: number): number => moment.tz(time, ZONE).startOf("month").valueOf();
export const findNextMonth = (time: number): number => moment.tz(time, ZONE).add(1, "month").startOf("month").valueOf();
export const formatMonth = (time: number): string => moment.tz(time, ZONE).format("YYYY-MM");
