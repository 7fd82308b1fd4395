package issuer

import (
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
)

func TestRenewalPrecedesTheEndOfAnIntermediate(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		root := ca.root
		ca.root = root.Certify(httpstest.NewCA("first"), time.Now().Add(3*day))
		c.enable(testCA, shop)
		stop := c.start(c.nodes[0], ca)
		first := c.awaitNew(time.Minute, nil)
		stop()
		ca.root = root.Certify(httpstest.NewCA("second"), time.Now().Add(900*day))
		c.startAll(ca)
		next := c.awaitNew(time.Until(first.Validity().OverdueAt()), first)
		c.expect(next.Validity().End.Equal(next.Leaf().NotAfter) && ca.orders.Load() == 2, "one renewal, with the new intermediate")
	})
}

func TestExpiringIntermediateCausesNoLoop(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		end := time.Now().Add(9 * day)
		ca.root = ca.root.Certify(httpstest.NewCA("issuer"), end)
		c.enable(testCA, shop)
		c.startAll(ca)
		time.Sleep(time.Until(end) - time.Second)
		c.expect(ca.orders.Load() == 3 && c.order().Error == "", "orders on the days 0, 6 and 8")
		last := c.certificate()
		time.Sleep(time.Minute / 2)
		c.expect(ca.orders.Load() == 4 && c.order().Error != "" && c.certificate().ID() == last.ID(), "an error for the expired chain")
	})
}

func TestSuspectUploadIsNotConfirmed(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		upload := ca.root.Issue(time.Now(), time.Now().Add(90*day), string(shop)).Stored(https.Origin{Stored: time.Now(), IsUploaded: true})
		c.report("lb1", https.Served{ID: upload.ID(), Expires: upload.Validity().End.Unix()}, shop)
		c.startAll(ca)
		for _, isSuspect := range []bool{true, false} {
			upload.IsSuspect = isSuspect
			c.set(shop.Key(https.UploadedDir), upload.Text())
			time.Sleep(time.Minute)
			c.expect(c.state().Confirmed[shop] != isSuspect, "a redirect only to an upload that is not suspect")
		}
	})
}
